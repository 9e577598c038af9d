// As much of fetch as the client uses, on node:http. Node's own fetch needs several times the CPU, cannot be given an
// authority, and ends long uploads. Browsers load this file too, so it imports none of Node's modules.

import { joined, READ_TEXT } from "./responses.js";
import { CLOSE, IS_CONNECTING } from "./servers.js";

/** @import { Agent, IncomingMessage } from "node:http" */

// Servers and proxies close idle connections, and a request on one of those would look like a lost write.
const IDLE_MS = 4_000;

// Node limits the wait for a proxy's tunnel by the timeout of a new connection. Attempts end sooner than this.
const TUNNEL_MS = 20_000;

// The header X-Chorus-More holds an escaped key.
const HEADER_BYTES_MAX = 64 << 10;

const decoder = new TextDecoder();

/** @type {{process?: {getBuiltinModule?: unknown}}} */
const runtime = /** @type {object} */ (globalThis);

/**
 * @param {"node:http" | "node:https"} name
 * @returns {typeof import("node:http")}
 */
const nodeModule = (name) => /** @type {any} */ (runtime.process).getBuiltinModule(name);

/** Other runtimes imitate Node's modules, but have a better fetch of their own. */
export const isNode = () =>
  Boolean(globalThis.navigator?.userAgent?.startsWith("Node.js") && runtime.process?.getBuiltinModule);

/**
 * A fetch that follows no redirect.
 * @param {string} [authority] In PEM format. Only its certificates are accepted then, and no proxy is used.
 * @returns {typeof fetch}
 */
export function nodeFetch(authority) {
  /** @type {Map<string, Agent>} */
  const agents = new Map();

  /** @param {"node:http" | "node:https"} name */
  function agentOf(name) {
    const known = agents.get(name);
    if (known) return known;
    const { Agent, globalAgent } = nodeModule(name);
    // Node gives its global agent the variables of a proxy if its fetch would use them.
    const proxyEnv = authority ? undefined : globalAgent.options?.proxyEnv;
    // The timeout closes only connections that are not in use.
    const agent = new Agent({ ca: authority, proxyEnv, keepAlive: true, timeout: IDLE_MS });
    const connect = agent.createConnection.bind(agent);
    agent.createConnection = (options, callback) => connect({ ...options, timeout: TUNNEL_MS }, callback);
    agents.set(name, agent);
    return agent;
  }

  function close() {
    for (const agent of agents.values()) {
      // The connections that are in use then close with their responses.
      agent.maxFreeSockets = 0;
      for (const socket of Object.values(agent.freeSockets).flat()) socket.destroy();
    }
    agents.clear();
  }

  /** @type {typeof fetch} */
  const send = async (address, options = {}) => {
    const { method, body, signal } = options;
    const url = String(address);
    const name = url.startsWith("https:") ? "node:https" : "node:http";
    const agent = agentOf(name);
    // Without this header, a server escapes all that is not ASCII.
    const headers = { Accept: "*/*", ...options.headers };
    const incoming = await new Promise((resolve, reject) => {
      const { request } = nodeModule(name);
      const outgoing = request(url, { agent, method, headers, signal, maxHeaderSize: HEADER_BYTES_MAX });
      // In a WeakMap, each request and its body would outlive the collections of young objects. A request has no socket
      // until its tunnel is open.
      if (signal) Object.assign(signal, { [IS_CONNECTING]: () => outgoing.socket?.connecting ?? true });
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
    return decoder.decode(joined(pieces));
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
