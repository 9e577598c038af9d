// Requests for the pages of a topic.

import { awaitsReplacements, hasReached } from "./cursor.js";
import { ChorusError, hasCode } from "./errors.js";
import { headersOf } from "./stream.js";
import { segmentOf } from "./values.js";

/** @import { Servers } from "./servers.js" */
/** @import { Fields } from "./values.js" */

/**
 * @typedef {object} Selection
 * @property {string | string[]} [keys]
 * @property {string | string[]} [match]
 * @property {() => string | Promise<string>} [ticket]
 * @property {(gap: ChorusError) => unknown} [onGap]
 * @property {AbortSignal} [signal]
 */

/** The messages of a topic that have certain keys. */
export class Pages {
  #servers;
  #path;
  #ticket;
  #onGap;
  #signal;
  /** @type {Record<string, string> | undefined} */
  #headers;

  /**
   * @param {Servers} servers
   * @param {string} topic
   * @param {Selection} selection
   */
  constructor(servers, topic, { keys, match, ticket, onGap, signal }) {
    checkTicket(ticket);
    this.#servers = servers;
    this.#path = `/topic/${segmentOf(topic)}/messages?${filterOf(keys, match)}`;
    this.#ticket = ticket;
    this.#onGap = onGap;
    this.#signal = signal;
  }

  /**
   * @param {Fields} parameters
   * @returns {Promise<Fields>}
   */
  async get(parameters) {
    const path = `${this.#path}&${new URLSearchParams(parameters)}`;
    try {
      return await this.#send(path);
    } catch (error) {
      this.#signal?.throwIfAborted();
      if (!this.#ticket || !hasCode(error, "ticket_expired")) throw error;
      this.#headers = undefined;
      return await this.#send(path);
    }
  }

  /** @returns {Promise<string>} */
  async findEnd() {
    return (await this.get({ from: "end", limit: 1 })).cursor;
  }

  /**
   * The pages from a place to the present end of the topic, or to a time.
   * @param {string} from
   * @param {string} [to]
   */
  async *forwards(from, to) {
    let page = await this.getAfterGaps(to === undefined ? { from } : { from, to });
    // A duration would stand for a later time at each page.
    const limit = to === undefined ? {} : { to: page.to };
    // A reader that is slower than the producers would be told for ever that there is more.
    const end = page.more ? await this.findEnd() : page.cursor;
    yield page;
    while (page.more && (!hasReached(page.cursor, end) || awaitsReplacements(page.cursor))) {
      page = await this.getAfterGaps({ from: page.cursor, ...limit });
      yield page;
    }
  }

  /** @param {Fields} parameters */
  async getAfterGaps(parameters) {
    for (let asked = parameters; ;) {
      try {
        return await this.get(asked);
      } catch (error) {
        if (!(error instanceof ChorusError) || error.code !== "gap") throw error;
        await this.reportGap(error);
        asked = { ...parameters, from: error.problem.cursor };
      }
    }
  }

  /** @param {ChorusError} gap */
  async reportGap(gap) {
    await reportGap(gap, this.#onGap);
  }

  /** @param {string} path */
  async #send(path) {
    const signal = this.#signal;
    signal?.throwIfAborted();
    if (this.#ticket) this.#headers ??= await headersOf(this.#ticket, signal);
    return (await this.#servers.send({ path, headers: this.#headers, signal, check: refuseIncomplete })).json;
  }
}

/**
 * @param {ChorusError} gap
 * @param {Selection["onGap"]} onGap
 */
export async function reportGap(gap, onGap) {
  // Only a caller who has made history optional gets this cause, and has thereby accepted it.
  if (!onGap && gap.problem.cause !== "logger_unavailable") throw gap;
  await onGap?.(gap);
}

/**
 * The status of its error makes that an outage, after which another server is tried.
 * @param {Fields} page
 */
function refuseIncomplete(page) {
  if (!page.incomplete) return;
  const detail = `the Logger may lack the newest messages (${page.incomplete.cause})`;
  throw new ChorusError({ code: "incomplete", status: 503, detail, cure: "Try again, or read at a replica" });
}

/** @param {unknown} ticket */
export function checkTicket(ticket) {
  if (ticket !== undefined && typeof ticket !== "function") throw new TypeError("ticket must be a function");
}

/** @param {string | Date | undefined} from */
export const placeOf = (from) => (from instanceof Date ? from.toISOString() : from);

/**
 * @param {Selection["keys"]} keys
 * @param {Selection["match"]} match
 */
export function filterOf(keys, match) {
  const filter = new URLSearchParams();
  for (const key of [keys ?? []].flat()) filter.append("key", key);
  for (const pattern of [match ?? []].flat()) filter.append("match", pattern);
  if ((keys || match) && `${filter}` === "") throw new TypeError("keys and match are empty; leave them out for all");
  return filter;
}
