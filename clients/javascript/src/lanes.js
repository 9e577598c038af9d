// Lets concurrent calls share requests, and keeps those of one key in order. See docs/design/http-clients.md.

import { Call, Target } from "./batches.js";
import { Deadline } from "./deadline.js";
import { isOutage } from "./errors.js";
import { nowMs } from "./wait.js";

/** @import { Batch, Item, Lane } from "./batches.js" */
/** @import { Servers } from "./servers.js" */

// Enough microtasks for a result to reach its caller through a few async functions.
const REJOIN_TURNS = 12;

/** The outcomes by which an item returns to the front of its lane: with all others, or in one of two halves. */
export const AGAIN = Symbol("again");
export const IN_HALVES = Symbol("in halves");

/**
 * @template {Item} T
 * @typedef {object} Shipment A batch whose turn has come.
 * @property {() => T[]} seal Returns its items, which stay the same from then on. Call it just before sending them.
 * @property {Deadline} deadline That of its last caller.
 * @property {AbortSignal | undefined} signal Aborted when all its callers have left.
 * @property {boolean} isSecondTry Whether its items have had the outcome AGAIN.
 */

/**
 * @typedef {object} Carrier Sends one kind of batch.
 * @property {number} stepsMax
 * @property {(path: string, shipment: Shipment<any>) => Promise<unknown[]>} send Returns for each item its result, its
 * error, AGAIN or IN_HALVES.
 * @property {() => boolean} [sendsSingly] Whether the next batch must have only one item.
 */

/** The lanes of one carrier, for each path that has pending calls. */
export class Lanes {
  #servers;
  #carrier;
  /** @type {Map<string, Target>} */
  #targets = new Map();

  /**
   * @param {Servers} servers
   * @param {Carrier} carrier
   */
  constructor(servers, carrier) {
    this.#servers = servers;
    this.#carrier = carrier;
  }

  /**
   * Returns the result of the item.
   * @param {string} path
   * @param {Item} item
   * @param {AbortSignal} [signal]
   * @returns {Promise<any>}
   */
  add(path, item, signal) {
    signal?.throwIfAborted();
    const target = this.#targets.get(path) ?? new Target(this.#carrier.stepsMax);
    this.#targets.set(path, target);
    const batch = target.place(item);
    const { lane } = batch;
    if (!lane.isRunning) this.#run(path, target, lane);
    return new Promise((resolve, reject) => {
      batch.calls.add(new Call(item, batch, signal, resolve, reject));
    });
  }

  /**
   * @param {string} path
   * @param {Target} target
   * @param {Lane} lane
   */
  async #run(path, target, lane) {
    lane.isRunning = true;
    // The calls of the running code can still join the first batch, and their timeouts begin when that code has ended.
    await undefined;
    lane.advancedAt = nowMs();
    this.#expireCalls(lane);
    while (lane.batches.length > 0) {
      if (lane.batches[0].calls.size > 1 && this.#carrier.sendsSingly?.()) lane.splitFirst(1);
      const [batch] = lane.batches;
      batch.isOpen = false;
      if (batch.calls.size > 0) await this.#send(path, lane, batch);
      if (lane.batches[0].calls.size === 0) target.removeFirst(lane);
      // Callers in a loop would otherwise just miss the next batch, and always wait for two responses.
      for (let turn = 0; turn < REJOIN_TURNS && lane.batches.length === 1; turn++) await undefined;
    }
    clearTimeout(lane.timer);
    target.lanes.delete(lane);
    if (target.lanes.size === 0) this.#targets.delete(path);
  }

  /**
   * Fails the calls whose time is over, and waits for the next. They expire in their order, so one timer serves all.
   * @param {Lane} lane
   */
  #expireCalls(lane) {
    const { timeoutMs } = this.#servers;
    const checkAgainIn = (/** @type {number} */ ms) => {
      lane.timer = setTimeout(() => this.#expireCalls(lane), Math.ceil(ms));
    };
    for (const batch of lane.batches) {
      for (const call of batch.calls) {
        const leftMs = lane.startOf(call) + timeoutMs - nowMs();
        if (leftMs > 0) return checkAgainIn(leftMs);
        call.leave(this.#servers.expiry(batch.sent !== undefined));
      }
    }
    checkAgainIn(timeoutMs);
  }

  /**
   * Leaves in the batch the calls that must be sent again.
   * @param {string} path
   * @param {Lane} lane
   * @param {Batch} batch
   */
  async #send(path, lane, batch) {
    const calls = [...batch.calls];
    const last = calls[calls.length - 1];
    const deadline = new Deadline(this.#servers.timeoutMs, lane.startOf(last));
    lane.deadline = deadline;
    // Without a signal, the last call stays until the deadline, which ends the request by itself.
    batch.cancellation = last.stopListening ? new AbortController() : undefined;
    const { isSecondTry, cancellation } = batch;
    const outcomes = await this.#carrier
      .send(path, { seal: () => batch.seal(), deadline, signal: cancellation?.signal, isSecondTry })
      .catch((error) => calls.map(() => error));
    const hasAdvanced = !cancellation?.signal.aborted && !isOutage(outcomes[0]);
    lane.advancedAt = Math.max(lane.advancedAt, hasAdvanced ? nowMs() : deadline.advancedAt);
    (batch.sent ?? calls).forEach((call, index) => {
      const outcome = outcomes[index];
      if (outcome !== AGAIN && outcome !== IN_HALVES) call.settle(outcome, outcome instanceof Error);
    });
    batch.sent = undefined;
    batch.isSecondTry ||= outcomes.includes(AGAIN);
    if (batch.calls.size > 1 && outcomes.includes(IN_HALVES)) lane.splitFirst(batch.calls.size >> 1);
  }
}
