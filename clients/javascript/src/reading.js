import { refuseUnknown } from "./errors.js";
import { checkHistory, checkLast, readLast } from "./last.js";
import { Pages, placeOf } from "./pages.js";
import { Message } from "./values.js";

/** @import { ChorusError } from "./errors.js" */
/** @import { Servers } from "./servers.js" */
/** @import { Fields } from "./values.js" */

/**
 * @typedef {object} ReadOptions
 * @property {string | Date} [from] "start" (the default), a time, an age such as "10m", or a cursor.
 * @property {string | Date} [to] A time or an age: it ends before the first message of that time.
 * @property {number} [last] In place of `from`: only this many of the newest messages, up to 10,000.
 * @property {string | null} [before] With `last`: the `earlier` of another read, for the messages before that one's.
 * @property {"optional"} [history] With `last`: does without trimmed messages while no Logger serves them.
 * @property {string | string[]} [keys] Only the messages with these keys.
 * @property {string | string[]} [match] Or with keys that fit these patterns, such as "user/7/*".
 * @property {() => string | Promise<string>} [ticket] Gets a fresh ticket. It is called again when that has expired.
 * @property {(gap: ChorusError) => unknown} [onGap] Accepts that retention has removed messages. Otherwise that throws.
 * @property {AbortSignal} [signal] Makes the loop throw the signal's reason, so that a part does not pass for all.
 */

/** The messages of a read. Each loop over it reads them anew. */
export class Reading {
  /** @type {() => Promise<AsyncIterable<Fields> | Fields[]>} */
  #open;
  #signal;
  /** @type {Fields | undefined} */
  #finalPage;

  /**
   * @param {Servers} servers
   * @param {string} topic
   * @param {ReadOptions} options
   */
  constructor(servers, topic, { from, to, last, before, history, keys, match, ticket, onGap, signal, ...rest }) {
    refuseUnknown(rest);
    checkHistory(history, last);
    const pages = new Pages(servers, topic, { keys, match, ticket, onGap, signal });
    this.#signal = signal;
    if (last === undefined) {
      if (before) throw new TypeError("before needs the option last, which says how many messages to read");
      this.#open = async () => pages.forwards(placeOf(from) ?? "start", placeOf(to));
    } else {
      checkLast(last, from);
      if (to !== undefined) throw new TypeError("to cannot be used with last");
      this.#open = async () => [await readLast(pages, last, before, history)];
    }
  }

  /** @returns {AsyncGenerator<Message, void>} */
  async *[Symbol.asyncIterator]() {
    this.#finalPage = undefined;
    let page;
    for await (page of await this.#open()) {
      for (const fields of page.messages) {
        this.#signal?.throwIfAborted();
        yield new Message(fields);
      }
    }
    this.#finalPage = page;
  }

  /** Reads all its messages into an array. */
  async toArray() {
    const messages = [];
    for await (const message of this) messages.push(message);
    return messages;
  }

  /**
   * After the loop: the `from` with which a subscription or another read continues.
   * @returns {string}
   */
  get cursor() {
    return this.#ended().cursor;
  }

  /**
   * After a loop with `last`: the `before` for older messages; null if there are none.
   * @returns {string | null}
   */
  get earlier() {
    return this.#ended().earlier ?? null;
  }

  #ended() {
    if (!this.#finalPage) throw new TypeError("cursor and earlier are not known yet; read all the messages first");
    return this.#finalPage;
  }
}
