// Lets concurrent calls share a request. docs/design/http-clients.md explains when that is safe.

// A batch waits for the one before it, but not for a distant or hung server.
const LINGER_MS = 10;

// These keep a batch within the limits of a transaction, even if each character takes three bytes.
const STEPS_MAX = 127;
const LENGTH_MAX = 128 << 10;

/**
 * @typedef {object} Item What one call wants to send.
 * @property {string} json
 * @property {number} steps How many messages, conditions and writes it has; at least 1.
 * @property {string[]} [names] Two items that have a name in common never share a batch.
 */

/**
 * @template {Item} T
 * @typedef {object} Batch
 * @property {T[]} items
 * @property {number} steps
 * @property {number} length
 * @property {Set<string>} names
 * @property {() => void} close Sends it, unless that has happened.
 * @property {Promise<any[]>} results
 */

/** @template {Item} T */
export class Batcher {
  #send;
  /** @type {Map<string, Batch<T>>} For each path, the batch that still takes items. */
  #open = new Map();
  /** @type {Map<string, Batch<T>>} For each path, the newest batch that is under way. */
  #sent = new Map();

  /** @param {(path: string, items: T[]) => Promise<any[]>} send Returns a result for each item, or a promise of one. */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Returns the result of the item.
   * @param {string} path
   * @param {T} item
   */
  add(path, item) {
    let batch = this.#open.get(path);
    if (!batch || !fits(batch, item)) {
      batch?.close();
      batch = this.#begin(path);
    }
    const index = batch.items.push(item) - 1;
    batch.steps += item.steps;
    batch.length += item.json.length;
    for (const name of item.names ?? []) batch.names.add(name);
    return batch.results.then((results) => results[index]);
  }

  /** @param {string} path */
  #begin(path) {
    let close = () => {};
    /** @type {Promise<void>} */
    const closed = new Promise((resolve) => {
      close = resolve;
    });
    const results = closed.then(() => this.#dispatch(path, batch));
    /** @type {Batch<T>} */
    const batch = { items: [], steps: 0, length: 0, names: new Set(), close, results };
    this.#open.set(path, batch);
    if (this.#sent.has(path)) {
      const timer = setTimeout(close, LINGER_MS);
      closed.then(() => clearTimeout(timer));
    } else {
      // It leaves in a microtask, so the calls of the running code can still join it.
      close();
    }
    return batch;
  }

  /**
   * @param {string} path
   * @param {Batch<T>} batch
   */
  async #dispatch(path, batch) {
    if (this.#open.get(path) === batch) this.#open.delete(path);
    this.#sent.set(path, batch);
    try {
      return await this.#send(path, batch.items);
    } finally {
      if (this.#sent.get(path) === batch) {
        this.#sent.delete(path);
        this.#open.get(path)?.close();
      }
    }
  }
}

/**
 * @param {Batch<Item>} batch
 * @param {Item} item
 */
function fits(batch, item) {
  if (batch.steps + item.steps > STEPS_MAX || batch.length + item.json.length > LENGTH_MAX) return false;
  return !item.names?.some((name) => batch.names.has(name));
}
