// Finds the newest messages of a selection.

import { offsetsOf, withOffsets } from "./cursor.js";
import { ChorusError } from "./errors.js";

/** @import { Pages } from "./pages.js" */
/** @import { Fields } from "./values.js" */

/**
 * @typedef {object} Span All matches between two cursors, the oldest first.
 * @property {Fields[]} messages
 * @property {string | null} earlier Null if nothing comes before them.
 * @property {string} cursor
 * @property {Fields} [gap] The optional history that the server has left out.
 */

// Of the parameter last.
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
 * @param {Pages} pages
 * @param {{last: number, before?: string | null, history?: string}} parameters
 * @returns {Promise<Span>}
 */
async function getSpan(pages, parameters) {
  const given = Object.fromEntries(Object.entries(parameters).filter(([, value]) => value));
  const { messages, earlier = null, cursor, gap } = await pages.getAfterGaps(given);
  if (gap) await pages.reportGap(new ChorusError(gap));
  return { messages, earlier, cursor, gap };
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
