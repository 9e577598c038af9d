// As much of fetch as the client uses, on node:https. Node's own fetch cannot be given an authority.

import { Agent, request } from "node:https";

/** @import { IncomingMessage } from "node:http" */

// Servers and proxies close idle connections, and a request on one of those would look like a lost write.
const IDLE_MS = 4_000;

// The header X-Chorus-More holds an escaped key.
const HEADER_BYTES_MAX = 64 << 10;

const STATUSES_WITHOUT_BODY = [204, 205, 304];

/**
 * A fetch that accepts only the certificates of one authority, and follows no redirect.
 * @param {string} authority In PEM format.
 * @returns {typeof fetch}
 */
export function fetchTrusting(authority) {
  // The agent's timeout closes only connections that are not in use.
  const agent = new Agent({ ca: authority, keepAlive: true, timeout: IDLE_MS });
  return async (url, options = {}) => {
    const { method, headers, body, signal } = options;
    const incoming = await new Promise((resolve, reject) => {
      const outgoing = request(String(url), { agent, method, headers, signal, maxHeaderSize: HEADER_BYTES_MAX });
      outgoing.on("response", resolve);
      outgoing.on("error", (cause) => reject(errorOf(cause, signal)));
      outgoing.end(body);
    });
    return responseOf(incoming, signal);
  };
}

/**
 * @param {IncomingMessage} incoming
 * @param {AbortSignal | null} [signal]
 */
function responseOf(incoming, signal) {
  const head = { status: incoming.statusCode, headers: incoming.headers };
  if (STATUSES_WITHOUT_BODY.includes(head.status)) {
    incoming.resume();
    return new Response(null, head);
  }
  // The stream reads only when asked, so a slow subscriber holds the server back.
  const pieces = incoming[Symbol.asyncIterator]();
  const body = new ReadableStream({
    async pull(controller) {
      const piece = await pieces.next().catch((cause) => Promise.reject(errorOf(cause, signal)));
      if (piece.done) controller.close();
      else controller.enqueue(piece.value);
    },
    cancel() {
      incoming.destroy();
    },
  });
  return new Response(body, head);
}

/**
 * The error that fetch would throw.
 * @param {unknown} cause
 * @param {AbortSignal | null} [signal]
 */
const errorOf = (cause, signal) => (signal?.aborted ? signal.reason : new TypeError("fetch failed", { cause }));
