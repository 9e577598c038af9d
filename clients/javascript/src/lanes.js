// Lets concurrent calls share requests, and keeps those of one key in order. See docs/design/http-clients.md.

import { Call, Target } from "./batches.js";
import { Deadline } from "./deadline.js";
import { isOutage } from "./errors.js";
import { pause } from "./wait.js";

/** @import { Batch, Item, Lane } from "./batches.js" */
/** @import { Servers } from "./servers.js" */

// Enough microtasks for a result to reach its caller through a few async functions.
const REJOIN_TURNS = 12;

// So many unordered batches leave at once. While they are under way, a further one waits a moment for more calls.
const PROMPT_LANES = 2;
const LINGER_MS = 1;

/** The outcomes by which an item returns to the front of its lane: with all others, or in one of two halves. */
export const AGAIN = Symbol("again");
export const IN_HALVES = Symbol("in halves");

/**
 * @template {Item} T
 * @typedef {object} Shipment A batch whose turn has come.
 * @property {number} bytes Of all its items.
 * @property {(bytesMax?: number) => T[]} seal Returns the items to send, which stay the same from then on, and share
 * their outcome. Call it just before sending them.
 * @property {() => void} unseal Lets its calls expire alone again. Call it only if they have certainly not arrived.
 * @property {Deadline} deadline That of its last caller.
 * @property {AbortSignal | undefined} signal Aborted when all callers of the request have left.
 * @property {boolean} isSecondTry Whether its items have had the outcome AGAIN.
 */

/**
 * @typedef {object} Carrier Sends one kind of batch.
 * @property {number} stepsMax
 * @property {boolean} [isUnordered] Gives each batch a lane of its own, so that none waits for the response to another.
 * @property {(path: string, shipment: Shipment<any>) => Promise<unknown[]>} send Returns for each item its result, its
 * error, AGAIN or IN_HALVES.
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
    const target = this.#targets.get(path) ?? new Target(this.#carrier);
    this.#targets.set(path, target);
    const batch = target.place(item);
    const { lane } = batch;
    if (!lane.isRunning) this.#run(path, target, lane);
    return new Promise((resolve, reject) => {
      batch.calls.add(new Call(item, batch, this.#servers.clock.nowMs(), signal, resolve, reject));
    });
  }

  /**
   * @param {string} path
   * @param {Target} target
   * @param {Lane} lane
   */
  async #run(path, target, lane) {
    lane.isRunning = true;
    const lingers = this.#carrier.isUnordered && target.lanes.size > PROMPT_LANES && !lane.batches[0].isFull;
    // The calls of the running code can still join the first batch, and their timeouts begin when that code has ended.
    await (lingers ? pause(LINGER_MS) : undefined);
    lane.advancedAt = this.#servers.clock.nowMs();
    this.#expireCalls(lane);
    while (lane.batches.length > 0) {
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
   * A call in a request does not expire alone: the request is repeated unchanged, and would store what has failed.
   * @param {Lane} lane
   */
  #expireCalls(lane) {
    const { timeoutMs, clock } = this.#servers;
    clearTimeout(lane.timer);
    const checkAgainIn = (/** @type {number} */ ms) => {
      lane.timer = setTimeout(() => this.#expireCalls(lane), Math.ceil(ms));
    };
    for (const batch of lane.batches) {
      for (const call of batch.calls) {
        if (call.isSent || call.endsWithRequest) continue;
        const leftMs = lane.startOf(call) + timeoutMs - clock.nowMs();
        if (leftMs > 0) return checkAgainIn(leftMs);
        call.leave(this.#servers.expiry());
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
    const { timeoutMs, clock } = this.#servers;
    const calls = [...batch.calls];
    const last = calls[calls.length - 1];
    const deadline = new Deadline(clock, timeoutMs, lane.startOf(last));
    lane.deadline = deadline;
    // A signal is costly. Without one, the last call stays until the deadline, which ends the request by itself.
    batch.cancellation = calls.some((call) => call.stopListening) ? new AbortController() : undefined;
    const signal = batch.cancellation?.signal;
    last.endsWithRequest = !signal;
    const shipment = {
      bytes: calls.reduce((sum, call) => sum + call.bytes, 0),
      seal: (bytesMax = Infinity) => batch.seal(bytesMax),
      unseal: () => {
        batch.unseal();
        this.#expireCalls(lane);
      },
      deadline,
      signal,
      isSecondTry: batch.isSecondTry,
    };
    const outcomes = await this.#carrier.send(path, shipment).catch((error) => calls.map(() => error));
    const hasAdvanced = !signal?.aborted && !isOutage(outcomes[0]);
    lane.advancedAt = Math.max(lane.advancedAt, hasAdvanced ? clock.nowMs() : deadline.advancedAt);
    // After an abort, only those are left that were not in the request.
    const sent = signal?.aborted ? [] : (batch.sent ?? calls);
    sent.forEach((call, index) => {
      const outcome = outcomes[index];
      if (outcome !== AGAIN && outcome !== IN_HALVES) call.settle(outcome, outcome instanceof Error);
    });
    batch.unseal();
    last.endsWithRequest = false;
    const isHalved = outcomes.includes(IN_HALVES);
    batch.isSecondTry = outcomes.includes(AGAIN) || (batch.isSecondTry && isHalved);
    const half = Math.min(sent.length, batch.calls.size) >> 1;
    if (isHalved && half > 0) lane.splitFirst(half);
    if (!hasAdvanced) this.#expireCalls(lane);
  }
}
