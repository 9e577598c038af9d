import { nowMs } from "./wait.js";

/** @import { Pool } from "./pool.js" */

// The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
export const TIMEOUT_MS_MAX = 300_000;

/**
 * The time that is left for a request. Waiting in a pool counts only while nothing ahead of it gets a response, so a
 * burst of any size succeeds, and yet all its calls fail together in an outage.
 */
export class Deadline {
  #timeoutMs;
  #createdAt = nowMs();
  #firstSentAt = Infinity;
  #creditMs = 0;
  /** @type {Pool | undefined} Present while the request waits there. */
  #pool;
  #queuedAt = 0;
  #start;

  /**
   * @param {number} timeoutMs
   * @param {number} [start] The default is now.
   */
  constructor(timeoutMs, start) {
    this.#timeoutMs = timeoutMs;
    this.#start = start ?? this.#createdAt;
  }

  /** No timeout of the request, or of a call behind it, counts from before this time. */
  get advancedAt() {
    const creditMs = this.#totalCreditMs;
    if (creditMs === 0) return -Infinity;
    return Math.min(this.#createdAt + creditMs, this.#firstSentAt + TIMEOUT_MS_MAX - this.#timeoutMs);
  }

  leftMs() {
    return Math.max(this.#start, this.advancedAt) + this.#timeoutMs - nowMs();
  }

  /** @param {Pool | undefined} pool Where the request waits from now on. */
  waitIn(pool) {
    this.#creditMs = this.#totalCreditMs;
    this.#pool = pool;
    this.#queuedAt = nowMs();
  }

  noteAttempt() {
    if (this.#firstSentAt === Infinity) this.#firstSentAt = nowMs();
  }

  get #totalCreditMs() {
    return this.#creditMs + (this.#pool ? Math.max(0, this.#pool.advancedAt - this.#queuedAt) : 0);
  }
}
