// Questions about the past of keys.

import { refuseUnknown } from "./errors.js";
import { Entry, PastChange } from "./values.js";

/** @import { Servers } from "./servers.js" */

/** @typedef {Date | number | string} Moment A time, an index such as a version, or an age such as "10m". */

/**
 * @typedef {object} HistoryOptions
 * @property {boolean} [isPrefix] Includes all keys that begin with the key.
 * @property {Moment} [from] The first index or time. The default is the beginning of the cluster.
 * @property {Moment} [to] The last index, or the time before which it ends. The default is now.
 * @property {boolean} [newestFirst]
 * @property {AbortSignal} [signal] Makes the loop throw the signal's reason.
 */

/** @param {Moment} moment */
const textOf = (moment) => (moment instanceof Date ? moment.toISOString() : `${moment}`);

/**
 * @param {Servers} servers
 * @param {string} key
 * @param {Moment} at
 * @param {AbortSignal} [signal]
 */
export async function entryAt(servers, key, at, signal) {
  const path = `/history?key=${encodeURIComponent(key)}&at=${encodeURIComponent(textOf(at))}`;
  const { entry } = (await servers.send({ path, subject: key, signal })).json;
  return entry ? new Entry(entry) : null;
}

/**
 * @param {Servers} servers
 * @param {string} key
 * @param {HistoryOptions} options
 */
export async function* historyOf(servers, key, { isPrefix, from, to, newestFirst, signal, ...rest }) {
  refuseUnknown(rest);
  const path = `/history?${isPrefix ? "prefix" : "key"}=${encodeURIComponent(key)}`;
  let query = new URLSearchParams({ order: newestFirst ? "newest" : "oldest" });
  if (from !== undefined) query.set("from", textOf(from));
  if (to !== undefined) query.set("to", textOf(to));
  for (;;) {
    const page = (await servers.send({ path: `${path}&${query}`, signal })).json;
    for (const fields of page.changes) {
      signal?.throwIfAborted();
      yield new PastChange(fields);
    }
    if (!page.more) return;
    query = new URLSearchParams({ cursor: page.cursor });
  }
}
