// Puts calls into batches, and batches into lanes.

import { byteLengthOf } from "./bodies.js";
import { onAbort } from "./wait.js";

/** @import { Deadline } from "./deadline.js" */
/** @import { Carrier } from "./lanes.js" */

const LANES_MAX = 32;

// This keeps a batch within the limits of a transaction, even if each character takes three bytes.
const LENGTH_MAX = 128 << 10;

/**
 * @typedef {object} Item What one call wants to send.
 * @property {string} json
 * @property {number} steps How many messages, conditions and writes it has; at least 1.
 * @property {string} [key] Items with the same key are sent in order.
 * @property {string[]} [names] Two items that have a name in common never share a batch.
 */

/** The lanes to one path. It decides which batch takes an item. */
export class Target {
  /** @type {Set<Lane>} */
  lanes = new Set();
  #stepsMax;
  #isUnordered;
  /** @type {Map<string, Batch>} The newest batch of each key that has pending items. */
  #batchOfKey = new Map();
  /** @type {Batch | undefined} Takes the items that may use any lane. */
  #filling;

  /** @param {Carrier} carrier */
  constructor({ stepsMax, isUnordered }) {
    this.#stepsMax = stepsMax;
    this.#isUnordered = isUnordered;
  }

  /** @param {Item} item */
  place(item) {
    const { key } = item;
    const lane = key === undefined ? undefined : this.#batchOfKey.get(key)?.lane;
    const batch = lane ? lane.place(item) : this.#placeAnywhere(item);
    if (key !== undefined && this.#batchOfKey.get(key) !== batch) {
      this.#batchOfKey.set(key, batch);
      batch.keys.push(key);
    }
    return batch;
  }

  /** @param {Lane} lane */
  removeFirst(lane) {
    const batch = lane.batches.shift();
    for (const key of batch?.keys ?? []) {
      if (this.#batchOfKey.get(key) === batch) this.#batchOfKey.delete(key);
    }
  }

  /** @param {Item} item */
  #placeAnywhere(item) {
    if (!this.#filling?.reserve(item)) this.#filling = this.#chooseLane().place(item);
    return this.#filling;
  }

  #chooseLane() {
    const lanes = this.#isUnordered ? [] : [...this.lanes];
    const free = lanes.find((lane) => !lane.batches.some((batch) => batch.isFull));
    if (free) return free;
    if (lanes.length === LANES_MAX) return lanes.sort((one, other) => one.batches.length - other.batches.length)[0];
    const added = new Lane(this.#stepsMax);
    this.lanes.add(added);
    return added;
  }
}

/** Batches that are sent one after the other. Only the first can be under way. */
export class Lane {
  /** @type {Batch[]} */
  batches = [];
  isRunning = false;
  /** When a batch last had a clear outcome. */
  advancedAt = -Infinity;
  /** @type {Deadline | undefined} Of the batch that is under way. */
  deadline;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  timer;

  /** @param {number} stepsMax */
  constructor(stepsMax) {
    this.stepsMax = stepsMax;
  }

  /**
   * The time from which the timeout of a call counts.
   * @param {Call} call
   */
  startOf(call) {
    return Math.max(call.start, this.advancedAt, this.deadline?.advancedAt ?? -Infinity);
  }

  /** @param {Item} item */
  place(item) {
    const last = this.batches.at(-1);
    if (last?.reserve(item)) return last;
    const batch = new Batch(this);
    batch.reserve(item);
    this.batches.push(batch);
    return batch;
  }

  /**
   * Moves some calls of the first batch into a new one before it. The old one still holds their keys in this lane.
   * @param {number} count
   */
  splitFirst(count) {
    const [rest] = this.batches;
    const front = new Batch(this);
    front.isSecondTry = rest.isSecondTry;
    for (const call of rest.calls) {
      if (front.calls.size === count) break;
      rest.calls.delete(call);
      front.calls.add(call);
      call.batch = front;
    }
    this.batches.unshift(front);
  }
}

export class Batch {
  /** @type {Set<Call>} Those that have no outcome yet, in their order. */
  calls = new Set();
  /** @type {Call[] | undefined} The first of them, which are in the request that is under way. */
  sent;
  /** @type {string[]} */
  keys = [];
  /** @type {AbortController | undefined} */
  cancellation;
  isOpen = true;
  isFull = false;
  isSecondTry = false;
  #steps = 0;
  #length = 0;
  /** @type {Set<string>} */
  #names = new Set();

  /** @param {Lane} lane */
  constructor(lane) {
    this.lane = lane;
  }

  /**
   * Counts an item as its own, if it can. An empty batch takes any.
   * @param {Item} item
   */
  reserve(item) {
    if (!this.isOpen) return false;
    if (this.#steps > 0 && (!this.#hasRoomFor(item) || item.names?.some((name) => this.#names.has(name)))) {
      this.isFull = true;
      return false;
    }
    this.#steps += item.steps;
    this.#length += item.json.length;
    if (item.names) for (const name of item.names) this.#names.add(name);
    // The next item is probably as large, and may come only when this batch has left.
    this.isFull ||= !this.#hasRoomFor(item);
    return true;
  }

  /**
   * Chooses the calls of a request, unless that has been done, and returns their items. The others wait for the next.
   * @param {number} lengthMax
   */
  seal(lengthMax) {
    if (!this.sent) {
      this.sent = [];
      let length = 0;
      for (const call of this.calls) {
        length += call.bytes;
        if (length > lengthMax && this.sent.length > 0) break;
        call.isSent = true;
        this.sent.push(call);
      }
    }
    return this.sent.map((call) => call.item);
  }

  unseal() {
    for (const call of this.sent ?? []) call.isSent = false;
    this.sent = undefined;
  }

  /** @param {Item} item */
  #hasRoomFor(item) {
    return this.#steps + item.steps <= this.lane.stepsMax && this.#length + item.json.length <= LENGTH_MAX;
  }
}

export class Call {
  isSent = false;
  endsWithRequest = false;

  /**
   * @param {Item} item
   * @param {Batch} batch
   * @param {number} start
   * @param {AbortSignal | undefined} signal
   * @param {(result: unknown) => void} resolve
   * @param {(reason: unknown) => void} reject
   */
  constructor(item, batch, start, signal, resolve, reject) {
    this.item = item;
    this.bytes = byteLengthOf(item.json);
    this.batch = batch;
    this.start = start;
    this.resolve = resolve;
    this.reject = reject;
    /** Present if it has a signal. */
    this.stopListening = signal ? onAbort(signal, () => this.leave(signal.reason)) : undefined;
  }

  /**
   * @param {unknown} outcome
   * @param {boolean} isFailure
   */
  settle(outcome, isFailure) {
    this.batch.calls.delete(this);
    this.stopListening?.();
    if (isFailure) this.reject(outcome);
    else this.resolve(outcome);
  }

  /** @param {unknown} reason */
  leave(reason) {
    this.settle(reason, true);
    const { calls, sent, cancellation } = this.batch;
    const [first] = calls;
    if (!first || (sent && !first.isSent)) cancellation?.abort();
  }
}
