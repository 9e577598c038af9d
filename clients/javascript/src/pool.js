import { Heap } from "./heap.js";
import { nowMs, onAbort, onExpiry } from "./wait.js";

/** @import { Deadline } from "./deadline.js" */

const ATTEMPTS_PER_SERVER_MAX = 32;

/** Limits the attempts, and so the connections, at each server. The others wait for whichever server is in use. */
export class Pool {
  /** When an attempt last had a clear outcome. */
  advancedAt = -Infinity;
  #currentUrl;
  /** @type {Map<string, number>} */
  #running = new Map();
  /** @type {Heap<{order: number, admit?: (url: string) => void}>} One without `admit` has left. */
  #waiting = new Heap();

  /** @param {() => string} currentUrl After each change of its result, call `admitWaiting`. */
  constructor(currentUrl) {
    this.#currentUrl = currentUrl;
  }

  /**
   * Takes a slot, and returns its server. Returns undefined if the deadline or the signal comes first.
   * @param {number} order The lowest is admitted first.
   * @param {Deadline} deadline
   * @param {AbortSignal} [signal]
   * @returns {string | Promise<string | undefined>}
   */
  acquire(order, deadline, signal) {
    if (this.#hasRoom) return this.#occupy();
    return new Promise((resolve) => {
      const end = (/** @type {string | undefined} */ url = undefined) => {
        waiter.admit = undefined;
        stopTimer();
        stopListening();
        deadline.waitIn(undefined);
        resolve(url);
      };
      /** @type {{order: number, admit?: typeof end}} */
      const waiter = { order, admit: end };
      deadline.waitIn(this);
      const stopTimer = onExpiry(() => deadline.leftMs(), end);
      const stopListening = onAbort(signal, end);
      this.#waiting.push(waiter);
    });
  }

  /**
   * @param {string} url
   * @param {boolean} hasOutcome
   */
  release(url, hasOutcome) {
    if (hasOutcome) this.advancedAt = nowMs();
    this.#running.set(url, this.#countAt(url) - 1);
    this.admitWaiting();
  }

  admitWaiting() {
    while (this.#hasRoom) {
      const waiter = this.#waiting.pop();
      if (!waiter) return;
      if (waiter.admit) waiter.admit(this.#occupy());
    }
  }

  get #hasRoom() {
    return this.#countAt(this.#currentUrl()) < ATTEMPTS_PER_SERVER_MAX;
  }

  #occupy() {
    const url = this.#currentUrl();
    this.#running.set(url, this.#countAt(url) + 1);
    return url;
  }

  /** @param {string} url */
  #countAt(url) {
    return this.#running.get(url) ?? 0;
  }
}
