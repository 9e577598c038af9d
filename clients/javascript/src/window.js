// Below this, a request would consist mostly of its headers.
export const BYTES_MIN = 8 << 10;

/** How many bytes cross a link in a given time, judging by the transfers so far. */
export class Window {
  #growthMax;

  /**
   * @param {number} bytes
   * @param {number} growthMax The factor for each round trip. A shaped link passes a first burst at full speed.
   */
  constructor(bytes, growthMax) {
    this.bytes = bytes;
    this.#growthMax = growthMax;
  }

  /**
   * A transfer that was quick can only raise the window, because it may have had little to carry.
   * @param {number} bytes What the link has carried during the transfer.
   * @param {number} elapsedMs
   * @param {number} targetMs How long a full window should take.
   */
  adjust(bytes, elapsedMs, targetMs) {
    const capacity = (bytes * targetMs) / Math.max(1, elapsedMs);
    if (elapsedMs > targetMs) this.bytes = Math.min(this.bytes, Math.max(BYTES_MIN, capacity));
    else this.bytes = Math.max(this.bytes, Math.min(capacity, this.#growthMax * bytes));
  }

  collapse() {
    this.bytes = BYTES_MIN;
  }
}
