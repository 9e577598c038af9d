// The two arguments of a handler, for unit tests that need no server.

import { Job } from "./job.js";
import { Transaction } from "./transaction.js";
import { Entry, Message, messageOf } from "./values.js";

/** @import { Fields, MessageOptions } from "./values.js" */

/**
 * The job that a worker would get for a message with this value.
 * @param {unknown} value
 * @param {MessageOptions & {attempt?: number, signal?: AbortSignal}} options
 */
export function makeJob(value, { attempt = 1, signal = new AbortController().signal, ...options } = {}) {
  return new Job({ ...asDelivered(messageOf(value, options)), attempt }, { signal });
}

/** Effects that are only recorded. Nothing checks their conditions. */
export class RecordedEffects extends Transaction {
  /** The messages, without those of timers. */
  get published() {
    return this.#messages.filter((message) => !isTimer(message));
  }

  /** The messages of timers. */
  get scheduled() {
    return this.#messages.filter(isTimer);
  }

  /** The keys that are set, by name. */
  get written() {
    const { set, ttl } = Transaction.bodyOf(this);
    const entries = Object.keys(set).map((key) =>
      Object.assign(new Entry({ key, value: set[key] }), { ttl: ttl[key] }),
    );
    return Object.fromEntries(entries.map((entry) => [entry.key, entry]));
  }

  get deleted() {
    return Transaction.bodyOf(this).delete;
  }

  /** Each has the `topic` and the name of the `timer`. */
  get cancelled() {
    return Transaction.bodyOf(this).cancel;
  }

  /** Each has a `key`, and one of `exists`, `value` and `version`. */
  get conditions() {
    return Transaction.bodyOf(this).if;
  }

  get #messages() {
    return Transaction.bodyOf(this).publish.map(({ topic, timer, after, at, cron, zone, ...fields }) =>
      Object.assign(new Message(asDelivered(fields)), { topic, name: timer, after, at, cron, zone }),
    );
  }
}

/** @param {Fields} message */
const isTimer = (message) => Boolean(message.after || message.at || message.cron);

/** @param {Fields} message */
function asDelivered(message) {
  const headers = Object.entries(message.headers).map(([name, value]) => ({ name, value }));
  return { ...message, headers, partition: 0, offset: 0, time: Date.now() };
}
