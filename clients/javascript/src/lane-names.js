import { randomName } from "./values.js";
import { nowMs } from "./wait.js";

// After this long, the cluster has forgotten a name.
const IDLE_MS_MAX = 600_000;

const NUMBER_MAX = 2 ** 31 - 1;

/** @typedef {{name: string, number: number}} LaneName */

/**
 * The names by which the cluster recognizes repeated batches. Each takes room there, so they are used again. A batch
 * borrows one for all its attempts, because the cluster would skip it once it has stored one with a higher number.
 */
export class LaneNames {
  /** @type {Map<string, {names: LaneName[], usedAt: number}>} Those that are not in use, by path. */
  #idle = new Map();
  #sweptAt = nowMs();

  /**
   * @param {string} path
   * @returns {LaneName}
   */
  borrow(path) {
    const last = this.#idle.get(path)?.names.pop();
    if (!last || last.number === NUMBER_MAX) return { name: randomName(), number: 1 };
    return { name: last.name, number: last.number + 1 };
  }

  /**
   * @param {string} path
   * @param {LaneName} name
   */
  giveBack(path, name) {
    const now = nowMs();
    const names = this.#idle.get(path)?.names ?? [];
    names.push(name);
    this.#idle.set(path, { names, usedAt: now });
    if (now - this.#sweptAt < IDLE_MS_MAX) return;
    this.#sweptAt = now;
    for (const [other, { usedAt }] of this.#idle) {
      if (now - usedAt >= IDLE_MS_MAX) this.forget(other);
    }
  }

  /** @param {string} path */
  forget(path) {
    this.#idle.delete(path);
  }
}
