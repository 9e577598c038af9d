import { nowMs } from "./wait.js";

/** @import { Queue } from "./pool.js" */

// The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
export const TIMEOUT_MS_MAX = 300_000;

/**
 * The time that is left for a request. Waiting in a queue counts only while nothing ahead of it gets a response, so a
 * burst of any size succeeds, and yet all its calls fail together in an outage.
 */
export class Deadline {
  #timeoutMs;
  #createdAt = nowMs();
  #firstSentAt = Infinity;
  #creditMs = 0;
  /** @type {Queue | undefined} Present while the request waits there. */
  #queue;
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

  /** @param {Queue | undefined} queue Where the request waits from now on. */
  waitIn(queue) {
    this.#creditMs = this.#totalCreditMs;
    this.#queue = queue;
    this.#queuedAt = nowMs();
  }

  noteAttempt() {
    if (this.#firstSentAt === Infinity) this.#firstSentAt = nowMs();
  }

  get #totalCreditMs() {
    return this.#creditMs + (this.#queue ? Math.max(0, this.#queue.advancedAt - this.#queuedAt) : 0);
  }
}
