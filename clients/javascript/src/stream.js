// Follows server-sent events over outages. It uses fetch, because EventSource hides statuses and keep-alives.

import { ChorusError, hasCode, isOutage } from "./errors.js";
import { backoffMs, pause } from "./wait.js";

/** @import { Request, Servers } from "./servers.js" */

// Three keep-alives in a row are missing.
const SILENCE_MS = 45_000;

// After a stream that has lasted this long, the pauses between connections begin anew.
const STABLE_MS = 10_000;

const END_WAIT_MS = 200;

const FINAL_EVENTS = ["gone", "expired", "unavailable"];

/** @typedef {{event: string, id?: string, data?: string}} ServerEvent */

/**
 * @template T
 * @typedef {object} Source What a subscription and a watch do differently.
 * @property {() => string} resume Returns the path for a new connection.
 * @property {(event: ServerEvent) => Promise<T[]>} accept Returns what the caller gets for an event.
 * @property {Record<string, string>} [headers]
 * @property {() => string | Promise<string>} [ticket]
 * @property {() => unknown} [onConnect]
 * @property {AbortSignal} [signal]
 */

/**
 * @template T
 * @param {Servers} servers
 * @param {() => Source<T>} makeSource Is called when the loop begins.
 * @param {(error: unknown) => void} onError
 * @returns {AsyncGenerator<T, void>}
 */
export function follow(servers, makeSource, onError) {
  const ended = new AbortController();
  const end = () => ended.abort();
  async function* run() {
    const source = makeSource();
    if (source.signal?.aborted) return;
    source.signal?.addEventListener("abort", end);
    try {
      yield* readOverOutages(servers, source, ended.signal, onError);
    } finally {
      source.signal?.removeEventListener("abort", end);
    }
  }
  const items = run();
  // Frameworks call these when a visitor leaves, and a plain generator would first wait for its next item.
  for (const name of /** @type {const} */ (["return", "throw"])) {
    const original = items[name].bind(items);
    items[name] = (/** @type {any} */ value) => {
      end();
      return original(value);
    };
  }
  return items;
}

/**
 * @template T
 * @param {Servers} servers
 * @param {Source<T>} source
 * @param {AbortSignal} signal
 * @param {(error: unknown) => void} onError
 * @returns {AsyncGenerator<T, void>}
 */
async function* readOverOutages(servers, { resume, accept, headers, ticket, onConnect }, signal, onError) {
  /** @type {Set<string>} The servers that cannot serve this stream, although another one may. */
  const unsuited = new Set();
  for (let failures = 1; !signal.aborted; failures++) {
    const start = performance.now();
    let url = servers.url;
    try {
      await servers.compareClusters(signal);
      url = servers.urlExcept(unsuited);
      const path = resume();
      const request = { path, headers: { ...headers, ...(ticket && (await headersOf(ticket, signal))) } };
      let isConnected = false;
      for await (const event of readEvents(servers, url, request, signal)) {
        if (signal.aborted) return;
        if (!isConnected) await onConnect?.();
        isConnected = true;
        for (const item of await accept(event)) {
          if (signal.aborted) return;
          unsuited.clear();
          yield item;
        }
      }
    } catch (error) {
      if (signal.aborted) return;
      if (hasCode(error, "other_source")) {
        if (unsuited.add(url).size === servers.count) throw error;
        continue;
      }
      // The server says "unauthorized" of a text that is no ticket at all.
      const needsTicket = ticket && hasCode(error, "ticket_expired", "unauthorized");
      if (!needsTicket && !isOutage(error)) throw error;
      const wasStable = performance.now() - start > STABLE_MS;
      if (wasStable) failures = 1;
      // It is routine that a ticket expires, but not that a fresh one has.
      if (needsTicket && wasStable) continue;
      onError(error);
    }
    await pause(backoffMs(failures), signal);
  }
}

/**
 * The application's server may be as unreachable as the cluster, so its failure counts as an outage.
 * @param {() => string | Promise<string>} ticket
 * @param {AbortSignal} [signal]
 */
export async function headersOf(ticket, signal) {
  const waiting = new AbortController();
  signal?.addEventListener("abort", () => waiting.abort(), { signal: waiting.signal });
  async function giveUp() {
    await pause(SILENCE_MS, waiting.signal);
    return Promise.reject(new Error("it has not returned in time"));
  }
  try {
    const text = (await Promise.race([ticket(), giveUp()])).trim();
    if (!/^[\w.~+/=-]+$/.test(text)) throw new Error("its result is not a ticket, but perhaps an error page");
    return { Authorization: `Bearer ${text}` };
  } catch (error) {
    throw new ChorusError({ code: "no_ticket", detail: `the function that gets tickets has failed: ${error}` });
  } finally {
    waiting.abort();
  }
}

/**
 * The whole events of one connection. It always ends with an error that says why.
 * @param {Servers} servers
 * @param {string} url
 * @param {Request} request
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<ServerEvent, void>}
 */
async function* readEvents(servers, url, request, signal) {
  const connection = new AbortController();
  const close = () => connection.abort();
  signal?.addEventListener("abort", close);

  /**
   * Only the wait for the server is limited, and not the time that the caller takes for a message.
   * @template T
   * @param {Promise<T>} reading
   */
  function unlessSilent(reading) {
    const timer = setTimeout(() => connection.abort(new Error("the stream has fallen silent")), SILENCE_MS);
    return reading.finally(() => clearTimeout(timer));
  }

  try {
    signal?.throwIfAborted();
    const response = await unlessSilent(servers.open(url, request, connection.signal));
    const type = response.headers.get("Content-Type") ?? "";
    if (/html|json/.test(type)) {
      const cure = "Check the address, and that no proxy asks for a login";
      throw new ChorusError({ code: "not_a_stream", detail: `${url} responds with ${type}, not with events`, cure });
    }
    const reader = /** @type {ReadableStream} */ (response.body).getReader();
    // After a garbage collection, Node's fetch may no longer pass an abort on to the body, which would stay open.
    connection.signal.addEventListener("abort", () => reader.cancel().catch(() => {}));
    const parser = new EventParser();
    while (true) {
      const piece = await unlessSilent(reader.read());
      connection.signal.throwIfAborted();
      if (piece.done) throw new Error("the stream has ended");
      for (const event of parser.feed(piece.value)) {
        // If the response is read to its end, the next ticket can use its connection, and needs no TLS handshake.
        if (event.event === "expired") {
          await Promise.race([reader.read().catch(() => {}), pause(END_WAIT_MS, connection.signal)]);
        }
        if (FINAL_EVENTS.includes(event.event)) throw new ChorusError(JSON.parse(event.data ?? ""));
        yield event;
      }
    }
  } catch (error) {
    // It is not the server's fault that the caller has left.
    throw signal?.aborted ? error : servers.noteFailure(url, error);
  } finally {
    signal?.removeEventListener("abort", close);
    close();
  }
}

/** Reads the format text/event-stream from pieces that may end anywhere. */
class EventParser {
  #decoder = new TextDecoder();
  #unfinishedLine = "";
  #isAfterReturn = false;
  /** @type {ServerEvent} */
  #event = { event: "message" };

  /** @param {Uint8Array} piece */
  *feed(piece) {
    let text = this.#decoder.decode(piece, { stream: true });
    if (this.#isAfterReturn && text.startsWith("\n")) text = text.slice(1);
    this.#isAfterReturn = text.endsWith("\r");
    const lines = text.split(/\r\n|\r|\n/);
    lines[0] = this.#unfinishedLine + lines[0];
    this.#unfinishedLine = lines.pop() ?? "";
    for (const line of lines) {
      const event = this.#event;
      const [name, value = ""] = line.split(/: ?(.*)/s);
      if (name === "event" || name === "id") event[name] = value;
      if (name === "data") event.data = event.data ? `${event.data}\n${value}` : value;
      if (line !== "") continue;
      this.#event = { event: "message" };
      if (event.data || event.id) yield event;
    }
  }
}
