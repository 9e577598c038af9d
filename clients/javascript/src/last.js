// Finds the newest messages of a selection. A server of 0.8.0 cannot do that, so there the client searches itself.

import { hasReached, isOfCompactedArchive, offsetsOf, withOffsets } from "./cursor.js";
import { ChorusError, hasCode } from "./errors.js";
import { incomplete } from "./pages.js";

/** @import { Pages } from "./pages.js" */
/** @import { Fields } from "./values.js" */

/**
 * @typedef {object} Span All matches between two cursors, the oldest first.
 * @property {Fields[]} messages
 * @property {string | null} earlier Null if nothing comes before them.
 * @property {string} cursor
 * @property {Fields} [gap] The optional history that the server has left out.
 */

// Of the parameters last and limit.
const MESSAGES_MAX = 10_000;

/**
 * @param {number} last
 * @param {unknown} from A caller who resumes at a stored cursor would silently miss all but the last messages.
 */
export function checkLast(last, from) {
  if (!Number.isInteger(last) || last < 1 || last > MESSAGES_MAX) {
    throw new RangeError(`last must be an integer from 1 to ${MESSAGES_MAX}`);
  }
  if (from !== undefined && from !== null) throw new TypeError("from and last both say where to begin; pass only one");
}

/**
 * @param {unknown} history
 * @param {number | undefined} last
 */
export function checkHistory(history, last) {
  if (history === undefined) return;
  if (history !== "optional") throw new TypeError('history can only be "optional"');
  if (last === undefined) throw new TypeError("history needs the option last; other reads always wait for a Logger");
}

/**
 * Whether this is the refusal of a server of 0.8.0, which has no code of its own.
 * @param {unknown} error
 */
export const lacksLast = (error) =>
  error instanceof ChorusError && /^unknown parameter '(last|before)'/.test(error.problem.detail);

/**
 * @param {Pages} pages
 * @param {number} count
 * @param {string | null} [before]
 * @param {"optional"} [history]
 */
export async function readLast(pages, count, before, history) {
  const span = await getSpan(pages, { last: count, before, history });
  if (span.messages.length === count || !span.earlier || span.gap) return span;
  // A server ends a page after a second, or at 4 MiB.
  while (span.messages.length < count && span.earlier && !span.gap) {
    const older = await getSpan(pages, { last: count - span.messages.length, before: span.earlier, history });
    span.gap = older.gap;
    span.messages = older.messages.concat(span.messages);
    span.earlier = older.earlier;
  }
  if (!before) await catchUp(pages, span, count);
  return span;
}

/**
 * The place from which a stream delivers the last messages, and then the new ones.
 * @param {Pages} pages
 * @param {number} count
 */
export async function findStartOfLast(pages, count) {
  try {
    const { messages, cursor } = await search(pages, count);
    const offsets = offsetsOf(cursor);
    for (const { partition, offset } of messages) offsets[partition] = Math.min(offsets[partition], offset);
    return withOffsets(cursor, offsets);
  } catch (error) {
    if (!(error instanceof ChorusError) || error.code !== "no_topic") throw error;
    if (error.problem.incomplete) throw incomplete(error.problem.incomplete.cause);
    return "0";
  }
}

/**
 * @param {Pages} pages
 * @param {{last: number, before?: string | null, history?: string}} parameters
 * @returns {Promise<Span>}
 */
async function getSpan(pages, parameters) {
  const given = Object.fromEntries(Object.entries(parameters).filter(([, value]) => value));
  try {
    const { messages, earlier = null, cursor, gap } = await pages.getAfterGaps(given);
    if (gap) await pages.reportGap(new ChorusError(gap));
    return { messages, earlier, cursor, gap };
  } catch (error) {
    if (!lacksLast(error)) throw error;
    return await search(pages, parameters.last, parameters.before);
  }
}

/**
 * @param {Pages} pages
 * @param {number} count
 * @param {string | null} [before]
 */
async function search(pages, count, before) {
  if (before) await checkBefore(pages, before);
  const cursor = before || (await pages.findEnd());
  /** @type {Span} */
  const span = { messages: [], earlier: null, cursor };
  for (const partition of offsetsOf(cursor).keys()) {
    const { matches, unsearched } = await searchPartition(pages, cursor, partition, count);
    if (unsearched > 0) moveEarlier(span, partition, unsearched);
    keepNewest(span, matches, count);
  }
  if (!before) await catchUp(pages, span, count);
  return span;
}

/**
 * @param {Pages} pages
 * @param {string} before
 */
async function checkBefore(pages, before) {
  if (offsetsOf(before).length === 0) {
    const cure = "Pass `earlier` of the previous read unchanged";
    throw new ChorusError({ code: "bad_request", status: 400, detail: "before must be a cursor", cure });
  }
  try {
    // The server refuses the cursor of a topic that is gone.
    await pages.get({ from: before, limit: 1 });
  } catch (error) {
    if (!hasCode(error, "gap")) throw error;
  }
  if (!hasReached(await pages.findEnd(), before)) throw incomplete("it has not reached the cursor");
}

/**
 * Reads growing windows of offsets, backwards from a cursor, until it has enough matches. `unsearched` is the offset
 * below which there may be more.
 * @param {Pages} pages
 * @param {string} cursor
 * @param {number} partition
 * @param {number} count
 */
async function searchPartition(pages, cursor, partition, count) {
  /** @type {Fields[]} */
  let matches = [];
  let gap = null;
  let first = 0;
  let until = offsetsOf(cursor)[partition];
  for (let width = count; until > first && matches.length < count; width = Math.min(4 * width, MESSAGES_MAX)) {
    const from = Math.max(first, until - width);
    try {
      matches = (await readWindow(pages, cursor, partition, from, until)).concat(matches);
      until = from;
    } catch (error) {
      if (!(error instanceof ChorusError) || error.code !== "gap") throw error;
      gap = error;
      first = gap.problem.until;
    }
  }
  if (matches.length >= count) return { matches, unsearched: until };
  if (gap && (await isHole(pages, cursor, gap.problem))) await pages.reportGap(gap);
  return { matches, unsearched: 0 };
}

/**
 * Whether a gap is more than the beginning of what the topic keeps.
 * @param {Pages} pages
 * @param {string} cursor
 * @param {Fields} gap
 */
async function isHole(pages, cursor, { partition, until }) {
  // What a Logger lacks of a compacted topic may be the only message of a key.
  if (isOfCompactedArchive(cursor)) return true;
  return (await pages.get({ from: "start", partition, limit: 1 })).next_offset < until;
}

/**
 * @param {Pages} pages
 * @param {string} cursor With it, the server notices if the topic is no longer the same.
 * @param {number} partition
 * @param {number} from
 * @param {number} until
 */
async function readWindow(pages, cursor, partition, from, until) {
  /** @type {Fields[]} */
  const matches = [];
  const offsets = offsetsOf(cursor);
  for (let next = from; next < until; ) {
    offsets[partition] = next;
    const page = await pages.get({ from: withOffsets(cursor, offsets), partition, limit: until - next });
    matches.push(...page.messages);
    next = page.more ? page.next_offset : until;
  }
  return matches.filter((message) => message.offset < until);
}

/**
 * During a search of several requests, compaction may replace a match by one beyond the end at which the search began.
 * Without this, the last message of a key that exists could be missing.
 * @param {Pages} pages
 * @param {Span} span
 * @param {number} count
 */
async function catchUp(pages, span, count) {
  for await (const page of pages.forwards(span.cursor)) {
    span.cursor = page.cursor;
    keepNewest(span, page.messages, count);
  }
}

/**
 * @param {Span} span
 * @param {Fields[]} added The sort is stable, so these come last among messages of the same time.
 * @param {number} count
 */
function keepNewest(span, added, count) {
  const all = span.messages.concat(added).sort((one, other) => Date.parse(one.time) - Date.parse(other.time));
  span.messages = all.slice(-count);
  const newestDropped = new Map(all.slice(0, -count).map(({ partition, offset }) => [partition, offset]));
  for (const [partition, offset] of newestDropped) moveEarlier(span, partition, offset + 1);
}

/**
 * @param {Span} span
 * @param {number} partition
 * @param {number} offset
 */
function moveEarlier(span, partition, offset) {
  const offsets = span.earlier ? offsetsOf(span.earlier) : offsetsOf(span.cursor).fill(0);
  offsets[partition] = offset;
  span.earlier = withOffsets(span.cursor, offsets);
}
