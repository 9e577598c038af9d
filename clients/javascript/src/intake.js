import { Window } from "./window.js";

// What a link of 128 kbit/s carries. A worker assumes no more until it has seen more.
const FIRST_BYTES_PER_MS = 16;

// A window that is too large costs jobs an attempt, so it grows with caution.
const GROWTH_MAX = 4;

// A lease begins at the server, and the first renewal may come a third of a lease after the jobs have arrived.
const PART_OF_LEASE = 1 / 4;

/** Sizes a worker's takes so that their jobs arrive well within their lease. */
export class Intake {
  #targetMs;
  #window;
  /** The mean of the last take that had any jobs. Before that, only `bytesMax` limits a take. */
  #jobBytes = 1;
  /** Whether the last download has failed. Jobs then come singly, so that one which never arrives delays no other. */
  #hasBroken = false;

  /** @param {number} leaseMs */
  constructor(leaseMs) {
    this.#targetMs = leaseMs * PART_OF_LEASE;
    this.#window = new Window(this.#targetMs * FIRST_BYTES_PER_MS, GROWTH_MAX);
  }

  get bytesMax() {
    return Math.ceil(this.#window.bytes);
  }

  /** How many jobs probably fit. The server gives the others back. */
  get jobsMax() {
    if (this.#hasBroken) return 1;
    return Math.max(1, Math.floor(this.#window.bytes / this.#jobBytes));
  }

  /**
   * @param {number} jobs
   * @param {{bytes: number, ms: number}} download
   */
  noteTake(jobs, { bytes, ms }) {
    if (jobs === 0) return;
    this.#hasBroken = false;
    this.#jobBytes = bytes / jobs;
    this.#window.adjust(bytes, ms, this.#targetMs);
  }

  noteBreak() {
    this.#hasBroken = true;
  }
}
