import { isOutage } from "./errors.js";

/** @import { ChorusError } from "./errors.js" */
/** @import { Request } from "./servers.js" */

/** What the failed attempts of one request mean for the next. */
export class Retries {
  failures = 0;
  /** @type {ChorusError | undefined} */
  lastError;
  /** @type {Set<string>} The servers with a bad certificate. */
  untrusted = new Set();
  #isWrite;
  #maybeApplied = false;
  #lane;
  #usesLane = false;
  #mayHaveArrived = false;

  /** @param {Request} request */
  constructor({ body, makeBody, lane }) {
    this.#isWrite = (makeBody ?? body) !== undefined;
    this.#lane = lane;
  }

  /**
   * The lane that the next attempt names, if any. To the cluster, a publish with a lane is no repeat of one without.
   * So once a copy may have arrived, the form stays, even if only some servers accept it.
   * @param {boolean | undefined} serversHaveLanes
   */
  chooseLane(serversHaveLanes) {
    if (!this.#mayHaveArrived) this.#usesLane = Boolean(serversHaveLanes);
    return this.#usesLane ? this.#lane : undefined;
  }

  /** @param {ChorusError} error Gets its `maybeApplied`. */
  note(error) {
    const { server, unsent } = error.problem;
    if (error.code === "bad_certificate") {
      this.untrusted.add(server);
    } else if (unsent === "old_server") {
      if (!this.#mayHaveArrived) this.#lane = undefined;
    } else if (isOutage(error)) {
      this.#maybeApplied = this.#isWrite;
      this.#mayHaveArrived ||= unsent !== "no_listener";
    }
    error.maybeApplied = this.#maybeApplied;
    this.lastError = error;
    this.failures++;
  }
}
