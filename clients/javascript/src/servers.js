import { byteLengthOf } from "./bodies.js";
import { CLUSTER_HEADER, ClusterChoice } from "./clusters.js";
import { Clock, Deadline } from "./deadline.js";
import { ChorusError, connectTimeout, isOutage, lateness, unreachable } from "./errors.js";
import { Link } from "./link.js";
import { Pool } from "./pool.js";
import { readJson } from "./responses.js";
import { REPEAT_MS_MAX, Retries } from "./retries.js";
import { survey } from "./survey.js";
import { backoffMs, nowMs, onAbort, onExpiry, pause } from "./wait.js";

/** @import { Need, Turn } from "./pool.js" */

/** The method by which a fetch of this package closes each of its connections once that is idle. */
export const CLOSE = Symbol("close");

/** The method that it adds to the signal of a request. It tells whether that has had no connection so far. */
export const IS_CONNECTING = Symbol("is connecting");

const DEFAULT_TIMEOUT_MS = 30_000;

// A server says within about ten seconds that it has no leader, so an attempt without progress for longer hangs.
const PATIENCE_MS = 15_000;

// A new client knows nothing about the server that it has drawn, and soon tries another one.
const FIRST_SILENCE_MS = 2_000;

// The first attempt at a server ends when that has answered no request for this long. Other calls wait behind it.
const SILENCE_MS = 3_000;

// A call that is aborted after this long leaves its server. Otherwise callers whose own timeouts are shorter than an
// attempt would stay at a hung server for ever.
const SLOW_MS = 100;

// How long a refusal of a connection may need to arrive.
const CONNECT_MS = 1_000;

// A server may close the connection during a longer body. That would look like an outage, for which a worker waits.
const BODY_BYTES_MAX = 5 << 20;

const JSON_TYPE = { "Content-Type": "application/json" };

/**
 * @typedef {object} Request
 * @property {string} path
 * @property {string} [body] Makes it a POST.
 * @property {boolean} [isRead] Whether it changes nothing, although it has a body.
 * @property {Batched} [batch] In place of `body`.
 * @property {string} [lane] Is added to the path.
 * @property {string} [subject] The key or topic that decides its shard, unless the path begins with a topic.
 * @property {boolean} [isForJob] Whether it renews, acknowledges or releases jobs.
 * @property {boolean} [outwaitsSilence] Whether its first attempt goes on at a silent server.
 * @property {boolean} [isShared] Whether it carries calls that go on alone if it fails. It then has only one attempt.
 * @property {string} [method] In place of POST.
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {(headers: Headers) => void} [onHeaders] Is called when a successful response begins.
 * @property {(json: any) => void} [check] Throws if a successful response is of no use.
 */

/**
 * @typedef {object} Batched A body that is made only when an attempt begins.
 * @property {number} bytes The most that it can have.
 * @property {(bytesMax: number) => string} makeBody It exceeds the limit only with a single item.
 * @property {() => void} discardBody Says that the body has certainly not arrived, and that another will be made.
 */

/**
 * @typedef {object} Limits Of one attempt.
 * @property {number} patienceMs For how long it may make no progress.
 * @property {number} [silenceMs] For how long its server may also answer no other request.
 * @property {number} [sendingMs] For how long it may wait for its response to begin.
 * @property {Deadline} [deadline]
 */

/** Sends requests to one server of a cluster, and moves on to the next when that fails. */
export class Servers {
  /** @type {string[]} */
  #urls;
  #headers;
  #fetch;
  #current;
  /** @type {Map<string, number>} */
  #answeredAt = new Map();
  /** @type {ChorusError | undefined} Since the last success. */
  #lastOutage;
  #link;
  #pool;
  #cluster;
  /** @type {Promise<void> | undefined} The survey that is under way, which all callers share. */
  #comparison;

  /**
   * @param {string | string[]} servers
   * @param {{token?: string, timeoutMs?: number, fetch: typeof globalThis.fetch,
   *   onError: (error: unknown) => void}} options
   */
  constructor(servers, { token, timeoutMs, fetch, onError }) {
    const urls = typeof servers === "string" ? servers.split(",") : (servers ?? []);
    this.#urls = [...new Set(urls.map((url) => resolveInPage(url.trim()).replace(/\/$/, "")))];
    if (urls.length === 0 || !this.#urls.every((url) => /^https?:\/\/[^@\s]+$/.test(url))) {
      throw new TypeError('name the HTTP ports of the servers, such as "http://localhost:18000"');
    }
    if (timeoutMs !== undefined && !(timeoutMs > 0 && timeoutMs <= REPEAT_MS_MAX)) {
      throw new RangeError(`timeoutMs must be between 1 and ${REPEAT_MS_MAX}`);
    }
    // The error of fetch would quote the token.
    if (token && /[\r\n]/.test(token.trim())) throw new TypeError("the token has a line break; pass only the token");
    this.#headers = token ? { Authorization: `Bearer ${token.trim()}` } : undefined;
    this.timeoutMs = Number(timeoutMs ?? DEFAULT_TIMEOUT_MS);
    this.clock = new Clock(timeoutMs === undefined);
    this.#link = new Link(this.clock, (url, signal) => this.#isReady(url, signal));
    this.#pool = new Pool(this, this.#link.window);
    this.#fetch = fetch;
    this.#cluster = new ClusterChoice(this.#urls.length, onError);
    this.#current = Math.floor(Math.random() * this.#urls.length);
  }

  /** The server that is in use. */
  get url() {
    return this.#urls[this.#current];
  }

  get urls() {
    return this.#urls;
  }

  get count() {
    return this.#urls.length;
  }

  /**
   * The server that is in use, or any other if that is excluded.
   * @param {Set<string>} excluded
   */
  urlExcept(excluded) {
    const others = this.#urls.filter((url) => !excluded.has(url));
    return excluded.has(this.url) ? others[Math.floor(Math.random() * others.length)] : this.url;
  }

  /**
   * Returns undefined until the pool has had a reason to learn the shards.
   * @param {Request} request
   */
  shardOf(request) {
    return this.#pool.shards.shardOf(request);
  }

  /**
   * Precedes each attempt. Returns undefined if there is nothing to wait for.
   * @param {AbortSignal} [signal]
   * @param {Deadline} [deadline] Ends the wait without an error.
   * @returns {Promise<void> | undefined}
   */
  compareClusters(signal, deadline) {
    signal?.throwIfAborted();
    if (!this.#cluster.needsSurvey || (deadline && deadline.leftMs() <= 0)) return undefined;
    this.#comparison ??= this.#compare();
    const comparison = this.#comparison;
    return new Promise((resolve, reject) => {
      const stopTimer = deadline && onExpiry(() => deadline.leftMs(), resolve);
      const stopListening = onAbort(signal, () => reject(signal?.reason));
      comparison
        // Each caller gets an error of its own, because `maybeApplied` differs.
        .then(resolve, (error) => reject(error instanceof ChorusError ? new ChorusError(error.problem) : error))
        .finally(() => {
          stopTimer?.();
          stopListening();
        });
    });
  }

  /**
   * Repeats a request until a server responds or the time is over. It must be safe to repeat.
   * @param {Request} request
   */
  async send(request, deadline = new Deadline(this.clock, this.timeoutMs), retries = new Retries(request)) {
    const { path, signal, batch } = request;
    let body = checkedBody(request.body);
    while (true) {
      try {
        const bytes = batch && body === undefined ? batch.bytes : bytesOf(path, body);
        const need = { request, isRetry: retries.failures > 0, bytes, deadline };
        const reply = await this.#inPool(need, (turn) => {
          if (retries.isTooOld || this.#isTooLateToConnect(retries, deadline)) return undefined;
          if (batch) body ??= checkedBody(batch.makeBody(this.#pool.batchBytesOf(turn)));
          turn.bytes = bytesOf(path, body);
          const limits = this.#limitsOf(turn.url, request, retries, deadline);
          return this.#attempt(turn.url, { ...request, body }, limits);
        });
        if (reply) return reply;
      } catch (error) {
        if (error === signal?.reason || !(error instanceof ChorusError)) throw error;
        retries.note(error, deadline.leftMs() <= 0);
        if (!isOutage(error) || request.isShared || retries.untrusted.size === this.count) throw error;
        if (batch && !retries.mayHaveArrived) {
          body = undefined;
          batch.discardBody();
        }
        await pause(Math.min(backoffMs(retries.failures), Math.max(0, deadline.leftMs())), signal);
        continue;
      }
      if (!retries.mayHaveArrived && deadline.leftMs() > 0) {
        await pause(Math.ceil(deadline.leftMs()), signal);
        continue;
      }
      throw retries.lastError ?? this.expiry();
    }
  }

  /**
   * Makes one attempt, which lasts while it makes progress. Unless it is for a job, it bypasses the pool, because a
   * take waits at its server. It never waits for room in the window, because a renewal must keep its pace.
   * @param {Request} request
   */
  async sendOnce(request, patienceMs = PATIENCE_MS) {
    const attempt = (/** @type {{url: string}} */ { url }) => this.#attempt(url, request, { patienceMs });
    if (!request.isForJob) {
      if (this.#cluster.needsSurvey) await this.compareClusters(request.signal);
      return attempt(this);
    }
    const need = { request, isRetry: false, bytes: 0, deadline: new Deadline(this.clock, patienceMs) };
    const reply = await this.#inPool(need, attempt);
    if (!reply) throw this.expiry();
    return reply;
  }

  /**
   * Makes one attempt at a certain server, for a request that it answers by itself.
   * @param {string} url
   * @param {Request} request
   */
  askOne(url, request) {
    return this.#attempt(url, request, { patienceMs: Math.min(SILENCE_MS, this.timeoutMs) });
  }

  /** The error of a call whose time has run out while it was waiting for others. */
  expiry() {
    return new ChorusError((this.#lastOutage ?? unreachable(this.url, lateness())).problem);
  }

  /**
   * The status is 0 after a failure. This is no attempt: a server that is cut off responds too, and must still be left.
   * @returns {Promise<{status: number, json?: unknown}>}
   */
  async askForSlots() {
    const fetch = this.#fetch;
    const end = new AbortController();
    const timer = setTimeout(() => end.abort(), FIRST_SILENCE_MS);
    // Without this header, the browser of a page that has only tickets would ask its user for a password.
    const headers = { ...this.#headers, "X-Requested-With": "XMLHttpRequest" };
    try {
      const response = await fetch(`${this.url}/slots`, { headers, signal: end.signal, redirect: "error" });
      if (response.ok) return { status: response.status, json: await response.json() };
      response.body?.cancel?.().catch(() => {});
      return { status: response.status };
    } catch {
      return { status: 0 };
    } finally {
      clearTimeout(timer);
    }
  }

  close() {
    /** @type {{[CLOSE]?: () => void}} */ (this.#fetch)[CLOSE]?.();
  }

  async #compare() {
    const answers = await survey(this.#fetch, this.#urls, Math.min(FIRST_SILENCE_MS, this.timeoutMs / 4));
    this.#comparison = undefined;
    this.#cluster.decide(answers);
    for (const { url } of answers) this.#answeredAt.set(url, nowMs());
    if (answers.length > 0 && !answers.some(({ url }) => url === this.url)) {
      this.#current = this.#urls.indexOf(answers[Math.floor(Math.random() * answers.length)].url);
    }
  }

  /**
   * Whether a server could use an upload. A proxy that does not pass this route on proves at least that the link works.
   * @param {string} url
   * @param {AbortSignal} signal
   */
  async #isReady(url, signal) {
    const fetch = this.#fetch;
    try {
      // A page of another origin may not read the response, but learns in this way that there is one.
      const response = await fetch(`${url}/readyz`, { headers: {}, signal, mode: "no-cors", credentials: "omit" });
      // A body that is read to its end leaves the connection open for the next probe.
      await response.text?.();
      return response.status < 500;
    } catch {
      return false;
    }
  }

  /**
   * Makes an attempt once it has its turn. Returns undefined if the time is over before that.
   * @template T
   * @param {Need} need
   * @param {(turn: Turn) => Promise<T> | undefined} attempt
   */
  async #inPool(need, attempt) {
    const { signal } = need.request;
    signal?.throwIfAborted();
    if (this.#cluster.needsSurvey) await this.compareClusters(signal, need.deadline);
    const turn = await this.#pool.acquire(need);
    let hasOutcome = false;
    try {
      signal?.throwIfAborted();
      if (!turn || need.deadline.leftMs() <= 0) return undefined;
      const reply = await attempt(turn);
      hasOutcome = reply !== undefined;
      return reply;
    } catch (error) {
      hasOutcome = error instanceof ChorusError && !isOutage(error);
      throw error;
    } finally {
      if (turn) this.#pool.release(turn, need, hasOutcome);
    }
  }

  /**
   * The global fetch does not tell whether a request that is cut off has had a connection. So an attempt in the last
   * moment of an outage would only turn a certain failure into one with `maybeApplied`.
   * @param {Retries} retries
   * @param {Deadline} deadline
   */
  #isTooLateToConnect(retries, deadline) {
    if (retries.mayHaveArrived || this.#lastOutage?.problem.unsent !== "no_listener") return false;
    return deadline.leftMs() < Math.min(CONNECT_MS, this.timeoutMs / 10);
  }

  /**
   * One server that hangs must leave time for the others. And if all are slow, one attempt must get its full patience.
   * @param {string} url
   * @param {Request} request
   * @param {Retries} retries
   * @param {Deadline} deadline
   * @returns {Limits}
   */
  #limitsOf(url, request, retries, deadline) {
    const patienceMs = Math.min(PATIENCE_MS, this.timeoutMs / Math.min(this.count, 2));
    const isFirst = retries.failures === 0;
    const mayMoveOn = isFirst || (!retries.tried.has(url) && deadline.leftMs() > SILENCE_MS + patienceMs);
    let silenceMs = mayMoveOn && !request.outwaitsSilence ? SILENCE_MS : Infinity;
    if (isFirst && this.#answeredAt.size === 0) silenceMs = FIRST_SILENCE_MS;
    if (this.count === 1) silenceMs = Infinity;
    return { patienceMs, silenceMs, sendingMs: retries.noteAttempt(url), deadline };
  }

  /**
   * @param {string} url
   * @param {Request} request
   * @param {Limits} limits
   * @returns {Promise<{json: any, headers: Headers, download: {bytes: number, ms: number}}>}
   */
  async #attempt(url, request, { patienceMs, silenceMs = Infinity, sendingMs = Infinity, deadline }) {
    const { signal } = request;
    const transfer = this.#link.begin(url, bytesOf(request.path, request.body), (deadline?.leftMs() ?? 0) - patienceMs);
    deadline?.ignorePauses(!transfer.isLarge);
    const attempt = new AbortController();
    /** @type {(reason: unknown) => void} */
    let abort = () => {};
    const untilNextCheckMs = () => {
      const pollMs = transfer.pollUpload();
      let end = transfer.movedAt + patienceMs;
      if (transfer.respondedAt === Infinity) {
        const heardAt = Math.max(transfer.movedAt, this.#answeredAt.get(url) ?? -Infinity);
        end = Math.min(end, heardAt + silenceMs, transfer.startedAt + sendingMs);
      }
      return Math.min(pollMs, end - nowMs(), deadline?.leftMs() ?? Infinity);
    };
    const stopListening = onAbort(signal, () => abort(signal?.reason));
    const stopTimer = onExpiry(untilNextCheckMs, () => {
      if (transfer.isLarge) this.#link.window.collapse();
      const isConnecting = /** @type {{[IS_CONNECTING]?: () => boolean}} */ (attempt.signal)[IS_CONNECTING]?.();
      abort(isConnecting ? connectTimeout() : lateness());
    });
    const exchange = async () => {
      const response = await this.open(url, request, attempt.signal);
      transfer.noteResponse();
      deadline?.ignorePauses(false);
      request.onHeaders?.(response.headers);
      const json = await readJson(response, attempt.signal, (bytes) => transfer.noteReceived(bytes));
      const download = { bytes: transfer.receivedBytes, ms: nowMs() - transfer.respondedAt };
      return { json, headers: response.headers, download };
    };
    try {
      // A fetch that ignores its signal must not keep its turn and its lane for ever.
      const reply = await new Promise((resolve, reject) => {
        abort = (reason) => {
          reject(reason);
          attempt.abort(reason);
        };
        exchange().then(resolve, reject);
      });
      request.check?.(reply.json);
      this.#lastOutage = undefined;
      if (request.body) this.#link.noteDelivery(transfer);
      return reply;
    } catch (error) {
      if (signal?.aborted && nowMs() - transfer.startedAt >= SLOW_MS) this.#leave(url);
      signal?.throwIfAborted();
      const failure = this.noteFailure(url, error);
      if (isOutage(failure)) {
        this.#lastOutage = failure;
        this.#link.noteOutage(transfer, failure.status);
      }
      throw failure;
    } finally {
      stopTimer();
      stopListening();
      this.#link.end(transfer);
    }
  }

  /**
   * Returns a successful response whose body is not read yet. Pass any error to `noteFailure`.
   * @param {string} url
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  async open(url, { path, lane = "", body, method = "POST", headers }, signal) {
    // Browsers refuse a fetch that is called as the method of another object.
    const fetch = this.#fetch;
    const response = await fetch(url + path + lane, {
      method: body === undefined ? "GET" : method,
      headers: { ...this.#headers, ...this.#cluster.headers, ...(body ? JSON_TYPE : {}), ...headers },
      // Node's fetch would make a costly stream even of the empty body of a take.
      body: body || undefined,
      signal,
      // A redirect would turn a publish into a read, which succeeds.
      redirect: "error",
    });
    this.#answeredAt.set(url, nowMs());
    this.#cluster.note(response.status, response.headers?.get(CLUSTER_HEADER));
    if (response.ok) return response;
    const { status } = response;
    // A proxy sends its own errors as HTML.
    const problem = response.headers.get("Content-Type")?.includes("json") ? await response.json() : {};
    // In Node, an unread body holds its connection until the garbage collector finds it.
    if (!response.bodyUsed) response.body?.cancel?.().catch(() => {});
    if (!problem.code && status === 400 && url.startsWith("http:")) problem.cure = "If this port has TLS, use https://";
    if (!problem.code && status === 414) problem.cure = "Use shorter keys, prefixes or patterns, or fewer of them";
    throw new ChorusError({ code: "http_error", detail: `${url} responds with status ${status}`, ...problem, status });
  }

  /**
   * Leaves a server if the error is an outage, unless another request has done so already.
   * @param {string} url
   * @param {any} cause
   * @returns {ChorusError}
   */
  noteFailure(url, cause) {
    const error = cause instanceof ChorusError ? cause : unreachable(url, cause);
    if (isOutage(error)) this.#leave(url);
    return error;
  }

  /** @param {string} url */
  #leave(url) {
    if (url !== this.url) return;
    this.#current = (this.#current + 1) % this.count;
    this.#pool.admitWaiting();
  }
}

/**
 * A key can make a path as long as a body.
 * @param {string} path
 * @param {string | undefined} body
 */
const bytesOf = (path, body) => path.length + byteLengthOf(body ?? "");

/** @param {string | undefined} body */
function checkedBody(body) {
  // A character takes three bytes at most.
  if (body && 3 * body.length > BODY_BYTES_MAX && byteLengthOf(body) > BODY_BYTES_MAX) {
    const detail = `a request can have at most ${BODY_BYTES_MAX} bytes`;
    throw new ChorusError({ code: "too_large", status: 413, detail, cure: "Write less at once" });
  }
  return body;
}

/**
 * A web page can name its own proxy by a path, such as "/chorus".
 * @param {string} url
 */
const resolveInPage = (url) => (/^[./]/.test(url) && globalThis.location ? new URL(url, location.href).href : url);
