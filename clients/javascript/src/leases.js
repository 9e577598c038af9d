import { ChorusError, hasCode } from "./errors.js";
import { backoffMs, pause } from "./wait.js";

/** @import { Servers } from "./servers.js" */

// The codes that say that a job is no longer this worker's.
const LOST = ["lease_lost", "settled", "no_topic", "no_consumer"];

const TIMEOUT_MS_MIN = 1_000;
const TIMEOUT_MS_MAX = 10_000;

/**
 * Renews the leases of all jobs of a worker in one request. With a request for each job, they would queue for the
 * client's connections, and a distant worker with many jobs would lose leases.
 */
export class Leases {
  #servers;
  #path;
  #intervalMs;
  /** @type {Map<string, (error: ChorusError) => void>} */
  #onLossByReceipt = new Map();

  /**
   * @param {Servers} servers
   * @param {string} consumerPath
   * @param {number} leaseMs
   */
  constructor(servers, consumerPath, leaseMs) {
    this.#servers = servers;
    this.#path = `${consumerPath}/extend`;
    this.#intervalMs = leaseMs / 3;
  }

  /**
   * @param {string} receipt
   * @param {(error: ChorusError) => void} onLoss Called at most once.
   */
  hold(receipt, onLoss) {
    this.#onLossByReceipt.set(receipt, onLoss);
  }

  /** @param {string} receipt */
  drop(receipt) {
    this.#onLossByReceipt.delete(receipt);
  }

  /** @param {AbortSignal} signal */
  async renewUntil(signal) {
    let failures = 0;
    while (true) {
      await pause(failures > 0 ? backoffMs(failures) : this.#intervalMs, signal);
      if (signal.aborted) return;
      failures = (await this.#renewAll()) ? 0 : failures + 1;
    }
  }

  /** Returns whether the fate of every lease is known. */
  async #renewAll() {
    const receipts = [...this.#onLossByReceipt.keys()];
    if (receipts.length === 0) return true;
    const request = { path: this.#path, body: JSON.stringify({ receipts }), isForJob: true };
    try {
      await this.#servers.sendOnce(request, Math.min(Math.max(this.#intervalMs, TIMEOUT_MS_MIN), TIMEOUT_MS_MAX));
    } catch (error) {
      if (!hasCode(error, ...LOST)) return false;
      this.#reportLosses(receipts, /** @type {ChorusError} */ (error));
    }
    return true;
  }

  /**
   * The server has renewed the leases whose outcome is "ok". A missing topic or consumer has no outcomes.
   * @param {string[]} receipts
   * @param {ChorusError} refusal
   */
  #reportLosses(receipts, { problem }) {
    for (const [index, receipt] of receipts.entries()) {
      const code = problem.outcomes?.[index] ?? problem.code;
      if (code === "ok") continue;
      const onLoss = this.#onLossByReceipt.get(receipt);
      this.drop(receipt);
      onLoss?.(new ChorusError({ ...problem, code }));
    }
  }
}
