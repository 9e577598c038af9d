// Turns the events of a topic's stream into messages.

import { ChorusError, refuseUnknown } from "./errors.js";
import { Message, segmentOf } from "./values.js";

/** @import { Source } from "./stream.js" */

/**
 * @typedef {object} SubscribeOptions
 * @property {string | Date} [from] "end" (the default), "start", a time, an age such as "10m", or a message's cursor.
 * @property {string | string[]} [keys] Only the messages with these keys.
 * @property {string | string[]} [match] Or with keys that fit these patterns, such as "user/7/*".
 * @property {() => string | Promise<string>} [ticket] Gets a fresh ticket. It is called before each connection.
 * @property {(gap: ChorusError) => unknown} [onGap] Accepts that retention has removed messages. Otherwise that throws.
 * @property {() => unknown} [onConnect] Is called and awaited at the start of each connection.
 * @property {AbortSignal} [signal] Ends the loop.
 */

/**
 * @param {string} topic
 * @param {SubscribeOptions} options
 * @returns {Source<Message & {cursor: string}>}
 */
export function messagesOf(topic, { from, keys, match, ticket, onGap, onConnect, signal, ...rest }) {
  refuseUnknown(rest);
  if (ticket !== undefined && typeof ticket !== "function") throw new TypeError("ticket must be a function");
  const path = `/topic/${segmentOf(topic)}/messages?stream&${filterOf(keys, match)}`;
  let cursor = from instanceof Date ? from.toISOString() : (from ?? "end");
  return {
    ticket,
    onConnect,
    signal,
    resume: () => `${path}&from=${encodeURIComponent(cursor)}`,
    async accept({ event, id, data }) {
      if (event === "gap" && data) {
        const gap = new ChorusError(JSON.parse(data));
        if (!onGap) throw gap;
        await onGap(gap);
      }
      cursor = id || cursor;
      return event === "message" && data ? [Object.assign(new Message(JSON.parse(data)), { cursor })] : [];
    },
  };
}

/**
 * @param {SubscribeOptions["keys"]} keys
 * @param {SubscribeOptions["match"]} match
 */
function filterOf(keys, match) {
  const filter = new URLSearchParams();
  for (const key of [keys ?? []].flat()) filter.append("key", key);
  for (const pattern of [match ?? []].flat()) filter.append("match", pattern);
  if ((keys || match) && `${filter}` === "") throw new TypeError("keys and match are empty; leave them out for all");
  return filter;
}
