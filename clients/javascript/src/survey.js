import { CLUSTER_HEADER, clusterOf } from "./clusters.js";

/** @import { Answer } from "./clusters.js" */

// How long it waits for the rest, once most servers have responded or failed.
const GRACE_MS = 250;

/**
 * Asks all servers at once to which cluster they belong.
 * @param {typeof globalThis.fetch} fetch
 * @param {string[]} urls
 * @param {number} timeoutMs
 * @returns {Promise<Answer[]>}
 */
export function survey(fetch, urls, timeoutMs) {
  return new Promise((resolve) => {
    /** @type {Answer[]} */
    const answers = [];
    const open = new Map(urls.map((url) => [url, new AbortController()]));
    const timers = [setTimeout(finish, timeoutMs)];

    function finish() {
      for (const timer of timers) clearTimeout(timer);
      for (const question of open.values()) question.abort();
      open.clear();
      resolve([...answers]);
    }

    for (const [url, { signal }] of open) {
      ask(fetch, url, signal).then((answer) => {
        if (!open.delete(url)) return;
        if (answer) answers.push(answer);
        if (open.size === 0) finish();
        else if (answers.length > 0 && open.size < urls.length / 2) timers.push(setTimeout(finish, GRACE_MS));
      });
    }
  });
}

/**
 * @param {typeof globalThis.fetch} fetch
 * @param {string} url
 * @param {AbortSignal} signal
 * @returns {Promise<Answer | undefined>}
 */
async function ask(fetch, url, signal) {
  try {
    const response = await fetch(`${url}/readyz`, { headers: {}, signal, redirect: "error", credentials: "omit" });
    // A body that is read to its end leaves the connection open for the first request.
    await response.text?.();
    const header = response.headers?.get(CLUSTER_HEADER);
    return header ? { url, cluster: clusterOf(header), isReady: response.ok } : undefined;
  } catch {
    return undefined;
  }
}
