// Turns the events of a topic's stream into messages.

import { PartitionCursors } from "./cursor.js";
import { ChorusError, refuseUnknown } from "./errors.js";
import { checkHistory, checkLast } from "./last.js";
import { checkTicket, filterOf, placeOf, reportGap } from "./pages.js";
import { Message, segmentOf } from "./values.js";

/** @import { Source } from "./stream.js" */

/**
 * @typedef {object} SubscribeOptions
 * @property {string | Date} [from] "end" (the default), "start", a time, an age such as "10m", or a message's cursor.
 * @property {number} [last] In place of `from`: begins with this many of the newest messages, up to 10,000.
 * @property {"optional"} [history] With `last`: does without trimmed messages while no Logger serves them.
 * @property {string | string[]} [keys] Only the messages with these keys.
 * @property {string | string[]} [match] Or with keys that fit these patterns, such as "user/7/*".
 * @property {() => string | Promise<string>} [ticket] Gets a fresh ticket. It is called before each connection.
 * @property {(gap: ChorusError) => unknown} [onGap] Accepts that retention has removed messages. Otherwise that throws.
 * @property {() => unknown} [onConnect] Is called and awaited at the start of each connection.
 * @property {AbortSignal} [signal] Ends the loop.
 */

// A cursor has an offset for each partition. With this, a server leaves it out where the client can tell it.
const SPARSE_IDS = { Accept: "text/event-stream;ids=sparse, */*" };

/**
 * @param {string} topic
 * @param {SubscribeOptions} options
 * @returns {Source<Message & {cursor: string}>}
 */
export function messagesOf(topic, options) {
  const { from, last, history, keys, match, ticket, onGap, onConnect, signal, ...rest } = options;
  refuseUnknown(rest);
  checkTicket(ticket);
  checkHistory(history, last);
  if (last !== undefined) checkLast(last, from);
  const path = `/topic/${segmentOf(topic)}/messages?stream&${filterOf(keys, match)}`;
  // With `last`, there is none until the first event has told where those messages begin.
  let cursor = last ? null : (placeOf(from) ?? "end");
  /** @type {PartitionCursors | undefined} Of the last message, unless an id has come since. */
  let cursors;
  return {
    headers: SPARSE_IDS,
    ticket,
    onConnect,
    signal,
    resume() {
      if (cursor !== null) return `${path}&from=${encodeURIComponent(cursor)}`;
      return history ? `${path}&last=${last}&history=${history}` : `${path}&last=${last}`;
    },
    async accept({ event, id, data }) {
      if (event === "gap" && data) await reportGap(new ChorusError(JSON.parse(data)), onGap);
      if (id) {
        cursor = id;
        cursors = undefined;
      }
      if (event !== "message" || !data) return [];
      const message = new Message(JSON.parse(data));
      if (!id) {
        if (cursors?.partition !== message.partition) cursors = new PartitionCursors(`${cursor}`, message.partition);
        cursor = cursors.after(message.offset);
      }
      return [Object.assign(message, { cursor: /** @type {string} */ (cursor) })];
    },
  };
}
