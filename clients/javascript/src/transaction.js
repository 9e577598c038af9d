import { GeneratorError, refuseUnknown } from "./errors.js";
import { durationOf, messageOf, textOf } from "./values.js";

/** @import { Fields, MessageOptions } from "./values.js" */

/**
 * @typedef {object} Schedule Needs one of `after`, `at` and `cron`.
 * @property {string} [after] A delay, such as "90s" or "7d".
 * @property {Date | string} [at]
 * @property {string} [cron] Such as "0 9 * * MON-FRI". It needs a name.
 * @property {string} [zone] The time zone of `cron`, such as "Europe/Berlin". The default is UTC.
 * @property {string} [name] By which the timer is replaced or cancelled.
 */

/** Conditions and writes that are applied together or not at all. Each method only notes its step. */
export class Transaction {
  /** @type {Fields[]} */
  #conditions = [];
  /** @type {Map<string, {value: string, ttl?: string} | null>} The last write of each key; null deletes it. */
  #writes = new Map();
  /** @type {Fields[]} */
  #messages = [];
  /** @type {Fields[]} */
  #cancels = [];
  #hasEnded = false;

  /**
   * Lets a function add steps, and returns them as the body of a request.
   * @param {(transaction: Transaction) => unknown} build
   */
  static async collect(build) {
    const transaction = new Transaction();
    try {
      const result = await build(transaction);
      if (Object.prototype.toString.call(result).endsWith("Generator]")) throw new GeneratorError();
    } finally {
      transaction.#hasEnded = true;
    }
    return Transaction.bodyOf(transaction);
  }

  /**
   * The cluster recognizes a repeat by its bytes, so the fields and their order must stay the same in all releases.
   * @param {Transaction} transaction
   */
  static bodyOf(transaction) {
    // Without a prototype, "__proto__" is a key like any other, and V8 makes no hidden class for each key.
    /** @type {Record<string, string>[]} */
    const [set, ttl] = [Object.create(null), Object.create(null)];
    const deleted = [];
    for (const [key, write] of transaction.#writes) {
      if (write === null) deleted.push(key);
      else set[key] = write.value;
      if (write?.ttl !== undefined) ttl[key] = write.ttl;
    }
    return {
      if: transaction.#conditions,
      set,
      ttl,
      delete: deleted,
      cancel: transaction.#cancels,
      publish: transaction.#messages,
    };
  }

  /** @param {string} key */
  ifAbsent(key) {
    return this.#add(() => this.#conditions.push({ key, exists: false }));
  }

  /** @param {string} key */
  ifPresent(key) {
    return this.#add(() => this.#conditions.push({ key, exists: true }));
  }

  /**
   * Requires that a key has exactly this text.
   * @param {string} key
   * @param {string} value
   */
  ifValue(key, value) {
    return this.#add(() => this.#conditions.push({ key, value: textOf(value) }));
  }

  /**
   * Requires that a key was not written since it was read with this version.
   * @param {string} key
   * @param {number} version
   */
  ifVersion(key, version) {
    return this.#add(() => this.#conditions.push({ key, version }));
  }

  /**
   * @param {string} key
   * @param {unknown} value A string, or anything that JSON can hold.
   * @param {{ttl?: string}} options `ttl` lets the key expire, such as after "10m".
   */
  set(key, value, { ttl, ...rest } = {}) {
    refuseUnknown(rest);
    if (typeof key !== "string") throw new TypeError(`a key must be a string, and not ${typeof key}`);
    if (ArrayBuffer.isView(value)) throw new TypeError("a key cannot be set to bytes; encode them as text");
    return this.#add(() => this.#writes.set(key, { value: textOf(value), ttl: durationOf("ttl", ttl) }));
  }

  /** @param {string} key */
  delete(key) {
    return this.#add(() => this.#writes.set(key, null));
  }

  /**
   * @param {string} topic
   * @param {unknown} value A string, a Uint8Array, anything that JSON can hold, or null for none.
   * @param {MessageOptions} options
   */
  publish(topic, value, options = {}) {
    return this.#add(() => this.#messages.push({ topic, ...messageOf(value, options) }));
  }

  /**
   * Sets a timer, which publishes the message later.
   * @param {string} topic
   * @param {unknown} value
   * @param {Schedule & MessageOptions} options
   */
  schedule(topic, value, { after, at, cron, zone, name, ...options }) {
    if (!(after || at || cron)) throw new TypeError("a timer needs one of after, at and cron");
    if (cron && !name) throw new TypeError("a cron timer needs the option name, by which it can be cancelled");
    const timer = { after: durationOf("after", after), at: at instanceof Date ? at.toISOString() : at, cron, zone };
    return this.#add(() => this.#messages.push({ topic, timer: name, ...timer, ...messageOf(value, options) }));
  }

  /**
   * Also succeeds if the timer has fired, or was never set.
   * @param {string} topic
   * @param {string} name
   */
  cancelTimer(topic, name) {
    return this.#add(() => {
      // The server applies cancels first, so it would keep a timer that this transaction has set before.
      this.#messages = this.#messages.filter((message) => message.topic !== topic || message.timer !== name);
      this.#cancels.push({ topic, timer: name });
    });
  }

  /** @param {() => unknown} addStep */
  #add(addStep) {
    if (this.#hasEnded) throw new Error("this step comes after its function has returned; await all work in it");
    addStep();
    return this;
  }
}

/**
 * One of the keys and topics in the body of a transaction. In a sharded store, all have the same slot.
 * @param {Fields} body
 * @returns {string | undefined}
 */
export function firstNameIn(body) {
  const key = Object.keys(body.set)[0] ?? body.delete[0] ?? body.if[0]?.key;
  return key ?? body.publish[0]?.topic ?? body.cancel[0]?.topic;
}
