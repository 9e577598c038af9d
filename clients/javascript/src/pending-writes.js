import { pause } from "./wait.js";

/** The writes that a flush waits for. */
export class PendingWrites {
  /** @type {Map<Promise<unknown>, (() => boolean) | undefined>} */
  #writes = new Map();

  /**
   * Returns the write. Await it, because Node no longer reports its rejection as unhandled.
   * @template T
   * @param {Promise<T>} write
   * @param {() => boolean} [isBuilding] Whether the caller's function is still collecting its steps.
   */
  track(write, isBuilding) {
    this.#writes.set(write, isBuilding);
    const forget = () => this.#writes.delete(write);
    write.then(forget, forget);
    return write;
  }

  /** @param {number} buildMsMax Limits the wait for a transaction's function, which may itself await this flush. */
  async flush(buildMsMax) {
    const earlier = [...this.#writes];
    const ended = new AbortController();
    await Promise.race([Promise.allSettled(this.#writes.keys()), pause(buildMsMax, ended.signal)]);
    ended.abort();
    await Promise.allSettled(earlier.filter(([, isBuilding]) => !isBuilding?.()).map(([write]) => write));
  }
}
