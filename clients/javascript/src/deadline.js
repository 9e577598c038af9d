import { nowMs } from "./wait.js";

/** @import { Queue } from "./pool.js" */

/** The time by which the calls of a client expire. With the default timeout, it omits the time of slow transfers. */
export class Clock {
  #pausedMs = 0;
  #pausedUntil = -Infinity;

  /** @param {boolean} canPause */
  constructor(canPause) {
    this.canPause = canPause;
  }

  nowMs() {
    return nowMs() - this.#pausedMs;
  }

  get pausedMs() {
    return this.#pausedMs;
  }

  /**
   * Omits some of the time that has passed. No moment is omitted twice, however many transfers have moved in it.
   * @param {number} from The earliest moment, in monotonic time.
   * @param {number} ms
   */
  pause(from, ms) {
    if (!this.canPause) return;
    const start = Math.max(from, this.#pausedUntil);
    this.#pausedUntil = Math.min(start + ms, nowMs());
    this.#pausedMs += this.#pausedUntil - start;
  }
}

/**
 * The time that is left for a request. Waiting in a queue counts only while nothing ahead of it gets a response, so a
 * burst of any size succeeds, and yet all its calls fail together in an outage.
 */
export class Deadline {
  #clock;
  #timeoutMs;
  #createdAt;
  #creditMs = 0;
  /** @type {Queue | undefined} Present while the request waits there. */
  #queue;
  #queuedAt = 0;
  #start;
  /** The pauses of the clock that have not applied to this request. */
  #ignoredMs = 0;
  /** @type {number | undefined} The sum of the clock's pauses when the request began to ignore them. */
  #ignoresFrom;

  /**
   * @param {Clock} clock
   * @param {number} timeoutMs
   * @param {number} [start] The default is now.
   */
  constructor(clock, timeoutMs, start) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#createdAt = clock.nowMs();
    this.#start = start ?? this.#createdAt;
  }

  /** No timeout of the request, or of a call behind it, counts from before this time. */
  get advancedAt() {
    const creditMs = this.#totalCreditMs;
    return creditMs === 0 ? -Infinity : this.#createdAt + creditMs;
  }

  leftMs() {
    return Math.max(this.#start, this.advancedAt) + this.#timeoutMs - this.#clock.nowMs() - this.#totalIgnoredMs;
  }

  /** One that has as much time left, and waits in no queue. */
  copy() {
    return new Deadline(this.#clock, this.#timeoutMs, this.#clock.nowMs() + this.leftMs() - this.#timeoutMs);
  }

  /**
   * A small request that has its turn does not wait for the transfers of others, so they must not extend its time.
   * @param {boolean} ignores
   */
  ignorePauses(ignores) {
    this.#ignoredMs = this.#totalIgnoredMs;
    this.#ignoresFrom = ignores ? this.#clock.pausedMs : undefined;
  }

  /** @param {Queue | undefined} queue Where the request waits from now on. */
  waitIn(queue) {
    this.ignorePauses(false);
    this.#creditMs = this.#totalCreditMs;
    this.#queue = queue;
    this.#queuedAt = this.#clock.nowMs();
  }

  get #totalIgnoredMs() {
    return this.#ignoredMs + (this.#ignoresFrom === undefined ? 0 : this.#clock.pausedMs - this.#ignoresFrom);
  }

  get #totalCreditMs() {
    return this.#creditMs + (this.#queue ? Math.max(0, this.#queue.advancedAt - this.#queuedAt) : 0);
  }
}
