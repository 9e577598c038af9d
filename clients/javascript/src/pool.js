import { onAbort, onExpiry } from "./wait.js";

/** @import { Deadline } from "./deadline.js" */

/** @typedef {{admit?: (url: string) => void, next?: Waiter}} Waiter One without `admit` has left. */

const ATTEMPTS_PER_SERVER_MAX = 32;

/** Limits the attempts, and so the connections, at each server. The others wait for whichever server is in use. */
export class Pool {
  /** When a request that has passed it last had a clear outcome. */
  advancedAt = -Infinity;
  #currentUrl;
  /** @type {Map<string, number>} */
  #running = new Map();
  /** @type {Waiter} The queue is a linked list, which begins after this one. */
  #admitted = {};
  #last = this.#admitted;

  /** @param {() => string} currentUrl After each change of its result, call `admitWaiting`. */
  constructor(currentUrl) {
    this.#currentUrl = currentUrl;
  }

  /**
   * Takes a slot, and returns its server. Returns undefined if the deadline or the signal comes first.
   * @param {Deadline} deadline
   * @param {AbortSignal} [signal]
   * @returns {string | Promise<string | undefined>}
   */
  acquire(deadline, signal) {
    if (this.#hasRoom) return this.#occupy();
    return new Promise((resolve) => {
      const end = (/** @type {string | undefined} */ url = undefined) => {
        waiter.admit = undefined;
        stopTimer();
        stopListening();
        deadline.waitIn(undefined);
        resolve(url);
      };
      /** @type {Waiter} */
      const waiter = { admit: end };
      deadline.waitIn(this);
      const stopTimer = onExpiry(() => deadline.leftMs(), end);
      const stopListening = onAbort(signal, end);
      this.#last.next = waiter;
      this.#last = waiter;
    });
  }

  /** @param {string} url */
  release(url) {
    this.#running.set(url, this.#countAt(url) - 1);
    this.admitWaiting();
  }

  admitWaiting() {
    while (this.#hasRoom) {
      const waiter = this.#admitted.next;
      if (!waiter) return;
      this.#admitted = waiter;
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
