import { Deadline, TIMEOUT_MS_MAX } from "./deadline.js";
import { ChorusError, isOutage } from "./errors.js";
import { Pool } from "./pool.js";
import { Retries } from "./retries.js";
import { backoffMs, nowMs, onAbort, onExpiry, pause } from "./wait.js";

/** The method by which a fetch of this package closes each of its connections once that is idle. */
export const CLOSE = Symbol("close");

// A server says within about ten seconds that it has no leader, so one that takes longer hangs.
const ATTEMPT_MS = 15_000;

// A new client knows nothing about the server that it has drawn, and soon tries another one.
const FIRST_ATTEMPT_MS = 2_000;

// A first attempt ends when its server has answered no request for this long, because other calls wait behind it.
const SILENCE_MS = 3_000;

// A call that is aborted after this long leaves its server. Otherwise callers whose own timeouts are shorter than an
// attempt would stay at a hung server for ever.
const SLOW_MS = 100;

// A server may close the connection during a longer body. That would look like an outage, for which a worker waits.
const BODY_BYTES_MAX = 5 << 20;

// Node's codes for a server that it does not trust, and has therefore sent nothing.
const CERTIFICATE_ERRORS = /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^(ERR_TLS_)?CERT_/;

/**
 * @typedef {object} Request
 * @property {string} path
 * @property {string} [body] Makes it a POST.
 * @property {() => string} [makeBody] In place of `body`; is called when the first attempt begins.
 * @property {string} [lane] Is added to the path if the servers know lanes.
 * @property {string} [subject] The key or topic that decides its shard, unless the path begins with a topic.
 * @property {boolean} [isForJob] Whether it renews, acknowledges or releases jobs.
 * @property {boolean} [outwaitsSilence] Whether its first attempt goes on at a silent server.
 * @property {string} [method] In place of POST.
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {(json: any) => void} [check] Throws if a successful response is of no use.
 */

/** Sends requests to one server of a cluster, and moves on to the next when that fails. */
export class Servers {
  /** @type {boolean | undefined} Whether a publish may name its lane; undefined before the first response. */
  hasLanes;
  /** @type {string[]} */
  #urls;
  #headers;
  #fetch;
  #current;
  /** @type {Map<string, number>} */
  #answeredAt = new Map();
  /** @type {ChorusError | undefined} Since the last success. */
  #lastOutage;
  #pool = new Pool(this);

  /**
   * @param {string | string[]} servers
   * @param {{token?: string, timeoutMs: number, fetch: typeof fetch}} options
   */
  constructor(servers, { token, timeoutMs, fetch }) {
    const urls = typeof servers === "string" ? servers.split(",") : (servers ?? []);
    this.#urls = [...new Set(urls.map((url) => resolveInPage(url.trim()).replace(/\/$/, "")))];
    if (urls.length === 0 || !this.#urls.every((url) => /^https?:\/\/[^@\s]+$/.test(url))) {
      throw new TypeError('name the HTTP ports of the servers, such as "http://localhost:18000"');
    }
    if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new RangeError(`timeoutMs must be between 1 and ${TIMEOUT_MS_MAX}`);
    }
    // The error of fetch would quote the token.
    if (token && /[\r\n]/.test(token.trim())) throw new TypeError("the token has a line break; pass only the token");
    this.#headers = token ? { Authorization: `Bearer ${token.trim()}` } : undefined;
    this.timeoutMs = Number(timeoutMs);
    this.#fetch = fetch;
    this.#current = Math.floor(Math.random() * this.#urls.length);
  }

  /** The server that is in use. */
  get url() {
    return this.#urls[this.#current];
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
   * Repeats a request until a server responds or the time is over. It must be safe to repeat.
   * @param {Request} request
   */
  async send(request, deadline = new Deadline(this.timeoutMs)) {
    const { signal, makeBody } = request;
    let { body } = request;
    // One server that hangs must leave time for the others.
    const attemptMs = Math.min(ATTEMPT_MS, this.timeoutMs / Math.min(this.count, 2));
    const retries = new Retries(request);
    while (true) {
      try {
        const reply = await this.#inPool(request, retries.failures > 0, deadline, (url) => {
          if (retries.failures === 0) body = checkedBody(makeBody?.() ?? body);
          const lane = retries.chooseLane(this.hasLanes);
          const isFirst = retries.failures === 0 && this.count > 1;
          const isProbe = isFirst && this.#answeredAt.size === 0;
          const limitMs = Math.min(isProbe ? FIRST_ATTEMPT_MS : attemptMs, attemptMs, deadline.leftMs());
          const silenceMs = isFirst && !request.outwaitsSilence ? SILENCE_MS : Infinity;
          return this.#attempt(url, { ...request, body, lane }, limitMs, silenceMs);
        });
        if (reply) return reply;
      } catch (error) {
        if (error === signal?.reason || !(error instanceof ChorusError)) throw error;
        retries.note(error);
        if (!isOutage(error) || retries.untrusted.size === this.count) throw error;
        await pause(Math.min(backoffMs(retries.failures), Math.max(0, deadline.leftMs())), signal);
        continue;
      }
      throw retries.lastError ?? this.expiry(false);
    }
  }

  /**
   * Makes one attempt. Unless it is for a job, it bypasses the pool, because a take waits at its server.
   * @param {Request} request
   */
  async sendOnce(request, timeoutMs = ATTEMPT_MS) {
    const attempt = (/** @type {string} */ url) => this.#attempt(url, request, timeoutMs, Infinity);
    if (!request.isForJob) return attempt(this.url);
    const reply = await this.#inPool(request, false, new Deadline(timeoutMs), attempt);
    if (!reply) throw this.expiry(false);
    return reply;
  }

  /**
   * The error of a call whose time has run out while it was waiting for others.
   * @param {boolean} wasSent
   */
  expiry(wasSent) {
    const { problem } = this.#lastOutage ?? unreachable(this.url, lateness());
    return Object.assign(new ChorusError(problem), { maybeApplied: wasSent });
  }

  /**
   * The status is 0 after a failure. This is no attempt: a server that is cut off responds too, and must still be left.
   * @returns {Promise<{status: number, json?: unknown}>}
   */
  async askForSlots() {
    const fetch = this.#fetch;
    const end = new AbortController();
    const timer = setTimeout(() => end.abort(), FIRST_ATTEMPT_MS);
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

  /**
   * Makes an attempt once it has its turn. Returns undefined if the time is over before that.
   * @template T
   * @param {Request} request
   * @param {boolean} isRetry
   * @param {Deadline} deadline
   * @param {(url: string) => Promise<T>} attempt
   */
  async #inPool(request, isRetry, deadline, attempt) {
    const { signal } = request;
    signal?.throwIfAborted();
    const turn = await this.#pool.acquire(request, isRetry, deadline);
    let hasOutcome = false;
    try {
      signal?.throwIfAborted();
      if (!turn || deadline.leftMs() <= 0) return undefined;
      deadline.noteAttempt();
      const reply = await attempt(turn.url);
      hasOutcome = true;
      return reply;
    } catch (error) {
      hasOutcome = error instanceof ChorusError && !isOutage(error);
      throw error;
    } finally {
      if (turn) this.#pool.release(turn, request, hasOutcome);
    }
  }

  /**
   * @param {string} url
   * @param {Request} request
   * @param {number} timeoutMs
   * @param {number} silenceMs
   * @returns {Promise<{json: any, headers: Headers}>}
   */
  async #attempt(url, request, timeoutMs, silenceMs) {
    const { signal } = request;
    const start = nowMs();
    const attempt = new AbortController();
    let hasResponse = false;
    const heardAt = () => (hasResponse ? Infinity : Math.max(start, this.#answeredAt.get(url) ?? start));
    /** @type {(reason: unknown) => void} */
    let abort = () => {};
    const stopListening = onAbort(signal, () => abort(signal?.reason));
    const stopTimer = onExpiry(
      () => Math.min(start + timeoutMs, heardAt() + silenceMs) - nowMs(),
      () => abort(lateness()),
    );
    const exchange = async () => {
      const response = await this.open(url, request, attempt.signal);
      hasResponse = true;
      return { json: await response.json(), headers: response.headers };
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
      return reply;
    } catch (error) {
      if (signal?.aborted && nowMs() - start >= SLOW_MS) this.#leave(url);
      signal?.throwIfAborted();
      const failure = this.noteFailure(url, error);
      if (isOutage(failure)) this.#lastOutage = failure;
      throw failure;
    } finally {
      stopTimer();
      stopListening();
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
      headers: { ...this.#headers, ...headers },
      body,
      signal,
      // A redirect would turn a publish into a read, which succeeds.
      redirect: "error",
    });
    this.#answeredAt.set(url, nowMs());
    const knowsLanes = Boolean(response.headers?.get("X-Chorus-Lanes"));
    // An error of a proxy says nothing about the servers.
    if (knowsLanes || response.status < 500 || response.status === 507) this.hasLanes ||= knowsLanes;
    if (response.ok) return response;
    const { status } = response;
    // A proxy sends its own errors as HTML.
    const problem = response.headers.get("Content-Type")?.includes("json") ? await response.json() : {};
    // In Node, an unread body holds its connection until the garbage collector finds it.
    if (!response.bodyUsed) response.body?.cancel?.().catch(() => {});
    if (lane && !knowsLanes && problem.code === "bad_request") {
      this.hasLanes = false;
      const detail = `${url} is older than 0.10.0, and cannot recognize the repeat of a publish to a newer server`;
      throw new ChorusError({ code: "unreachable", detail, cure: "Finish the upgrade", unsent: "old_server" });
    }
    if (!problem.code && status === 400 && url.startsWith("http:")) problem.cure = "If this port has TLS, use https://";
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

const lateness = () => new Error("it has not responded in time");

/** @param {string | undefined} body */
function checkedBody(body) {
  // A character takes three bytes at most.
  if (body && 3 * body.length > BODY_BYTES_MAX && new TextEncoder().encode(body).length > BODY_BYTES_MAX) {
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

/**
 * @param {string} url
 * @param {any} error Of fetch, which in Node keeps the reason in its cause.
 */
function unreachable(url, error) {
  const reason = error?.cause?.message || error?.cause?.code || error?.message;
  const detail = `a request to ${url} has failed: ${reason}`;
  if (CERTIFICATE_ERRORS.test(error?.cause?.code)) {
    const cure =
      "Name its authority's file in NODE_EXTRA_CA_CERTS (for fromKeyring, save it as ca.crt), " +
      "and check the certificate's host names and dates";
    return new ChorusError({ code: "bad_certificate", server: url, detail, cure });
  }
  const cure = "Check that the server runs, and that this is the address and certificate of its -http port";
  const problem = { code: "unreachable", detail, cure };
  return new ChorusError(error?.cause?.code === "ECONNREFUSED" ? { ...problem, unsent: "no_listener" } : problem);
}
