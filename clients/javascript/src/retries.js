import { ChorusError, isOutage } from "./errors.js";
import { nowMs, nowWithSleepMs } from "./wait.js";

/** @import { Request } from "./servers.js" */

// The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
export const REPEAT_MS_MAX = 300_000;
const LAST_BYTE_MS_MAX = 570_000;

/** What the failed attempts of one request mean for the next. */
export class Retries {
  failures = 0;
  /** @type {ChorusError | undefined} */
  lastError;
  /** @type {Set<string>} The servers with a bad certificate. */
  untrusted = new Set();
  /** @type {Set<string>} The servers that have had an attempt. */
  tried = new Set();
  mayHaveArrived = false;
  #request;
  #isWrite;
  #clock;
  /** Of the first attempt that may have arrived, or else of the latest. */
  #sentAt = 0;

  /** @param {Request} request */
  constructor(request) {
    const { body, batch, isRead } = request;
    this.#request = request;
    this.#isWrite = !isRead && (batch ?? body) !== undefined;
    // The cluster forgets a write also while this machine sleeps.
    this.#clock = this.#isWrite ? nowWithSleepMs : nowMs;
  }

  /** For a call that goes on alone. The attempts of its batch have been its own, too. */
  copy() {
    const copy = new Retries(this.#request);
    copy.mayHaveArrived = this.mayHaveArrived;
    copy.#sentAt = this.#sentAt;
    // A refusal of the batch says nothing about this call.
    if (!isOutage(this.lastError)) return copy;
    // Each call gives its error a `maybeApplied` of its own.
    const error = /** @type {ChorusError} */ (this.lastError);
    copy.lastError = Object.assign(new ChorusError(error.problem), { maybeApplied: error.maybeApplied });
    copy.failures = this.failures;
    copy.tried = new Set(this.tried);
    return copy;
  }

  /** Whether it is too late to begin another attempt. */
  get isTooOld() {
    return this.mayHaveArrived && this.#clock() - this.#sentAt > REPEAT_MS_MAX;
  }

  /**
   * Returns for how long the attempt may go on sending.
   * @param {string} url
   */
  noteAttempt(url) {
    this.tried.add(url);
    if (this.mayHaveArrived) return this.#sentAt + LAST_BYTE_MS_MAX - this.#clock();
    this.#sentAt = this.#clock();
    return Infinity;
  }

  /**
   * @param {ChorusError} error Gets its `maybeApplied`.
   * @param {boolean} [isCutShort] Whether the time of the call has run out during the attempt.
   */
  note(error, isCutShort = false) {
    const { server, unsent } = error.problem;
    if (error.code === "bad_certificate") {
      this.untrusted.add(server);
    } else if (isOutage(error)) {
      this.mayHaveArrived ||= !unsent;
    }
    error.maybeApplied = this.#isWrite && this.mayHaveArrived;
    // That a server is down or late says less than that one belongs to another cluster. That an attempt has had no
    // time says less than any earlier error.
    const earlier = this.lastError;
    if (earlier && error.code === "unreachable" && (isCutShort || earlier.code === "other_cluster")) {
      earlier.maybeApplied = error.maybeApplied;
    } else {
      this.lastError = error;
    }
    this.failures++;
  }
}
