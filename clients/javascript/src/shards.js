// Tells which shard a request is for. Any server takes any request, so a wrong answer only puts it into another queue.

/** @import { Request } from "./servers.js" */

const SLOTS = 1_024;

const encoder = new TextEncoder();

export class ShardMap {
  /** @type {number[] | undefined} */
  #shardOfSlot;

  /**
   * Takes a response to GET /slots, and returns whether that has changed the map.
   * @param {unknown} json
   */
  learn(json) {
    const before = this.#shardOfSlot;
    if (Array.isArray(json) && json.length === SLOTS) this.#shardOfSlot = json;
    return String(before) !== String(this.#shardOfSlot);
  }

  /**
   * Returns undefined without a map, or if the request needs all shards.
   * @param {Request} request
   */
  shardOf(request) {
    if (!this.#shardOfSlot) return undefined;
    const name = request.subject ?? topicIn(request.path);
    return typeof name === "string" ? this.#shardOfSlot[slotOf(name)] : undefined;
  }
}

/**
 * The text in the first braces of a name, unless that is empty.
 * @param {string} name
 */
export const tagOf = (name) => /^[^{]*\{([^}]+)\}/.exec(name)?.[1];

/** @param {string} path */
function topicIn(path) {
  const [, route, segment] = path.split("/");
  return route === "topic" ? decodeURIComponent(segment).replaceAll("~", "/") : undefined;
}

/**
 * The servers use the same checksum, CRC-16/XMODEM.
 * @param {string} name
 */
function slotOf(name) {
  let crc = 0;
  for (const byte of encoder.encode(tagOf(name) ?? name)) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1) & 0xffff;
  }
  return crc % SLOTS;
}
