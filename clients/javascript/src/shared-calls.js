// Lets concurrent reads of keys, and concurrent transactions, share requests. See docs/design/http-clients.md.

import { ChorusError, isOutage } from "./errors.js";
import { Lanes } from "./lanes.js";
import { Retries } from "./retries.js";
import { firstNameIn } from "./transaction.js";
import { randomKey } from "./values.js";

/** @import { Item } from "./batches.js" */
/** @import { Shipment } from "./lanes.js" */
/** @import { Request, Servers } from "./servers.js" */
/** @import { Fields } from "./values.js" */

/** @typedef {Item & {alone: Request}} SharedCall `alone` is the request that has only this call. */

// The most transactions that a server takes at once.
const STEPS_MAX = 128;

// A call counts as one step for each so many characters, so that a batch crosses even a slow link in seconds.
const STEP_LENGTH = 256;

// The same for the value that a read expects. A server refuses to read more than twice of what this allows.
const VALUE_STEP_LENGTH = 1 << 10;

// A server takes a URL of 64 KiB, which an escaped key can exceed. Proxies often take only 8 KiB.
const PATH_LENGTH_MAX = 8_000;

/** The outcome of a call to which its batch has given no result. */
class Unfinished {
  /** @param {(signal: AbortSignal | undefined) => Promise<{json: any}>} resume Goes on with a request of its own. */
  constructor(resume) {
    this.resume = resume;
  }
}

/** Calls that have no order, and nothing to do with each other. */
export class SharedCalls {
  #servers;
  #reads;
  #transactions;
  /** The next values are probably as long as the last one. */
  #valueLength = 0;

  /** @param {Servers} servers */
  constructor(servers) {
    this.#servers = servers;
    this.#reads = this.#lanesTo({ path: "/keys?details&each", isRead: true });
    this.#transactions = this.#lanesTo({ path: "/txn?each" });
  }

  /**
   * Returns the fields of an entry, or null.
   * @param {string} key
   * @param {AbortSignal} [signal]
   * @returns {Promise<Fields | null>}
   */
  async read(key, signal) {
    const json = JSON.stringify(`${key}`);
    const path = `/keys?details&key=${encodeURIComponent(key)}`;
    const alone =
      path.length > PATH_LENGTH_MAX
        ? { path: "/keys?details", body: `[${json}]`, isRead: true, subject: key }
        : { path, subject: key };
    const steps = Math.ceil(Math.max(json.length / STEP_LENGTH, this.#valueLength / VALUE_STEP_LENGTH));
    const outcome = await this.#add(this.#reads, { json, steps, alone }, signal);
    const [fields] = outcome instanceof Unfinished ? (await outcome.resume(signal)).json : outcome;
    this.#valueLength = (fields?.value ?? fields?.value_base64)?.length ?? 0;
    return fields;
  }

  /**
   * Applies a transaction once.
   * @param {Fields} transaction
   * @param {AbortSignal} [signal]
   */
  async transact(transaction, signal) {
    const key = randomKey();
    const body = JSON.stringify(transaction);
    const alone = { path: "/txn", body, headers: { "Idempotency-Key": key }, subject: firstNameIn(transaction) };
    const json = `{"idempotency_key":"${key}","transaction":${body}}`;
    const steps = Math.ceil(json.length / STEP_LENGTH);
    const outcome = await this.#add(this.#transactions, { json, steps, alone }, signal);
    if (outcome instanceof Unfinished) await outcome.resume(signal);
  }

  /**
   * @param {Lanes} lanes
   * @param {SharedCall} call
   * @param {AbortSignal} [signal]
   */
  #add(lanes, call, signal) {
    return lanes.add(`shard ${this.#servers.shardOf(call.alone)}`, call, signal);
  }

  /** @param {Request} route */
  #lanesTo(route) {
    return new Lanes(this.#servers, {
      stepsMax: STEPS_MAX,
      isUnordered: true,
      send: (_, shipment) => this.#send(route, shipment),
    });
  }

  /**
   * A result has the form of the response to a lone call.
   * @param {Request} route
   * @param {Shipment<SharedCall>} shipment
   * @returns {Promise<unknown[]>}
   */
  async #send(route, { seal, deadline, signal }) {
    const servers = this.#servers;
    const calls = seal();
    const first = calls[0].alone;
    if (calls.length === 1) return [(await servers.send({ ...first, signal }, deadline)).json];
    const body = `[${calls.map((call) => call.json)}]`;
    const check = (/** @type {unknown[]} */ json) => {
      if (json?.length !== calls.length) throw new Error("its response lacks the results of some calls");
    };
    const request = { ...route, body, subject: first.subject, isShared: true, signal, check };
    const retries = new Retries(request);
    const unfinished = (/** @type {SharedCall} */ call, own = retries.copy()) => {
      const rest = deadline.copy();
      return new Unfinished((signal) => servers.send({ ...call.alone, signal }, rest, own));
    };
    /** @type {(Fields | null)[]} */
    let results;
    try {
      results = (await servers.send(request, deadline, retries)).json;
    } catch (error) {
      if (!(error instanceof ChorusError) || signal?.aborted) throw error;
      return calls.map((call) => unfinished(call));
    }
    return calls.map((call, index) => {
      const result = results[index];
      if (!result?.status) return route.isRead ? [result] : result;
      // A read may have been refused for the size of other values.
      if (route.isRead) return unfinished(call);
      const error = new ChorusError(/** @type {any} */ (result));
      const own = retries.copy();
      own.note(error);
      return isOutage(error) ? unfinished(call, own) : error;
    });
  }
}
