// As much of fetch as the client uses, on node:https. Node's own fetch cannot be given an authority.

import { Buffer } from "node:buffer";
import { Agent, request } from "node:https";
import { READ_TEXT } from "./responses.js";
import { CLOSE, IS_CONNECTING } from "./servers.js";

/** @import { IncomingMessage } from "node:http" */

// Servers and proxies close idle connections, and a request on one of those would look like a lost write.
const IDLE_MS = 4_000;

// The header X-Chorus-More holds an escaped key.
const HEADER_BYTES_MAX = 64 << 10;

const decoder = new TextDecoder();

/**
 * A fetch that accepts only the certificates of one authority, and follows no redirect.
 * @param {string} authority In PEM format.
 * @returns {typeof fetch}
 */
export function fetchTrusting(authority) {
  // The agent's timeout closes only connections that are not in use.
  const newAgent = () => new Agent({ ca: authority, keepAlive: true, timeout: IDLE_MS });
  let agent = newAgent();

  function close() {
    // The connections that are in use then close with their responses.
    agent.maxFreeSockets = 0;
    for (const socket of Object.values(agent.freeSockets).flat()) socket.destroy();
    agent = newAgent();
  }

  /** @type {typeof fetch} */
  const send = async (url, options = {}) => {
    const { method, headers, body, signal } = options;
    const incoming = await new Promise((resolve, reject) => {
      const outgoing = request(String(url), { agent, method, headers, signal, maxHeaderSize: HEADER_BYTES_MAX });
      // In a WeakMap, each request and its body would outlive the collections of young objects.
      if (signal) Object.assign(signal, { [IS_CONNECTING]: () => outgoing.socket?.connecting });
      outgoing.on("response", resolve);
      outgoing.on("error", (cause) => reject(errorOf(cause, signal)));
      outgoing.end(body);
    });
    return /** @type {any} */ (new NodeResponse(incoming, signal));
  };
  return Object.assign(send, { [CLOSE]: close });
}

/** As much of a Response as the client uses. A real one needs a web stream, which is costly for a short body. */
class NodeResponse {
  bodyUsed = false;
  #incoming;
  #signal;
  /** @type {Response["body"] | undefined} */
  #body;

  /**
   * @param {IncomingMessage} incoming
   * @param {AbortSignal | null} [signal]
   */
  constructor(incoming, signal) {
    this.#incoming = incoming;
    this.#signal = signal;
    this.status = incoming.statusCode;
    this.ok = this.status < 300;
    /** @type {Pick<Headers, "get">} */
    this.headers = { get: (name) => incoming.headers[name.toLowerCase()] ?? null };
  }

  /** @returns {Response["body"]} */
  get body() {
    this.#body ??= streamOf(this.#incoming, this.#signal);
    return this.#body;
  }

  text() {
    return this[READ_TEXT](() => {});
  }

  async json() {
    return JSON.parse(await this.text());
  }

  /** @param {(bytes: number) => void} onPiece */
  async [READ_TEXT](onPiece) {
    this.bodyUsed = true;
    const incoming = this.#incoming;
    /** @type {Uint8Array[]} */
    const pieces = [];
    await new Promise((resolve, reject) => {
      const fail = (/** @type {unknown} */ cause) => reject(errorOf(cause, this.#signal));
      // A response that has already broken off emits no further event.
      if (incoming.destroyed) return fail(incoming.errored);
      incoming.on("error", fail);
      incoming.on("end", resolve);
      incoming.on("data", (piece) => {
        pieces.push(piece);
        onPiece(piece.length);
      });
    });
    return decoder.decode(Buffer.concat(pieces));
  }
}

/**
 * @param {IncomingMessage} incoming
 * @param {AbortSignal | null} [signal]
 */
function streamOf(incoming, signal) {
  // The stream reads only when asked, so a slow subscriber holds the server back.
  const pieces = incoming[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const piece = await pieces.next().catch((cause) => Promise.reject(errorOf(cause, signal)));
      if (piece.done) controller.close();
      else controller.enqueue(piece.value);
    },
    cancel() {
      incoming.destroy();
    },
  });
}

/**
 * The error that fetch would throw.
 * @param {unknown} cause
 * @param {AbortSignal | null} [signal]
 */
const errorOf = (cause, signal) => (signal?.aborted ? signal.reason : new TypeError("fetch failed", { cause }));
