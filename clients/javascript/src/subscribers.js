import { ChorusError, isOutage } from "./errors.js";
import { segmentOf } from "./values.js";

/** @import { Servers } from "./servers.js" */

/**
 * @typedef {object} Subscribers
 * @property {string[]} names The `sub` of the tickets that are in use, in order.
 * @property {string[]} unanswered The servers whose subscribers are unknown. Do not take those for offline.
 */

/**
 * No server knows the subscribers of another, so this asks them all.
 * @param {Servers} servers
 * @param {string} topic
 * @param {AbortSignal} [signal]
 * @returns {Promise<Subscribers>}
 */
export async function subscribersOf(servers, topic, signal) {
  const request = { path: `/topic/${segmentOf(topic)}/subscribers`, signal };
  await servers.compareClusters(signal);
  const names = new Set();
  /** @type {Map<string, ChorusError>} */
  const failures = new Map();
  async function ask(/** @type {string} */ url) {
    try {
      for (const name of (await servers.askOne(url, request)).json.subscribers) names.add(name);
    } catch (error) {
      if (!(error instanceof ChorusError) || !isOutage(error)) throw error;
      failures.set(url, error);
    }
  }
  await Promise.all(servers.urls.map(ask));
  if (failures.size === servers.count) throw failures.get(servers.urls[0]);
  return { names: [...names].sort(), unanswered: servers.urls.filter((url) => failures.has(url)) };
}
