// A cursor is "ID_0.5.7": the id of a topic, and the next offset in each partition. That of a compacted topic may end
// with "_r" or "_l". Only this file knows that form.

/**
 * Empty if the text is no cursor of all partitions.
 * @param {string} cursor
 */
export function offsetsOf(cursor) {
  const found = /^\d+_(\d+(?:\.\d+)*)(?:_[rl])?$/.exec(cursor);
  return found ? found[1].split(".").map(Number) : [];
}

/**
 * Another place in the same topic.
 * @param {string} cursor
 * @param {number[]} offsets
 */
export const withOffsets = (cursor, offsets) => cursor.replace(/_[\d.]+/, `_${offsets.join(".")}`);

/** The cursors after the messages of one partition, which share all other offsets. */
export class PartitionCursors {
  #before;
  #after;

  /**
   * @param {string} cursor
   * @param {number} partition
   */
  constructor(cursor, partition) {
    let start = cursor.indexOf("_") + 1;
    for (let skipped = 0; skipped < partition; skipped++) start = cursor.indexOf(".", start) + 1;
    this.#before = cursor.slice(0, start);
    this.#after = cursor.slice(start).replace(/^\d+/, "");
    this.partition = partition;
  }

  /** @param {number} offset */
  after(offset) {
    return `${this.#before}${offset + 1}${this.#after}`;
  }
}

/**
 * @param {string} cursor
 * @param {string} other
 */
export function hasReached(cursor, other) {
  const offsets = offsetsOf(cursor);
  return offsetsOf(other).every((offset, partition) => offsets[partition] >= offset);
}

/**
 * Whether compaction has removed messages before the cursor in favour of some that follow it.
 * @param {string} cursor
 */
export const awaitsReplacements = (cursor) => cursor.endsWith("_r");
