import { ChorusError, isOutage } from "./errors.js";
import { backoffMs, pause, startStopwatch } from "./wait.js";

// A server says within about ten seconds that it has no leader, so one that takes longer hangs.
const ATTEMPT_MS = 15_000;

// A new client knows nothing about the server that it has drawn, and soon tries another one.
const FIRST_ATTEMPT_MS = 2_000;

// A call that is aborted after this long leaves its server. Otherwise callers whose own timeouts are shorter than an
// attempt would stay at a hung server for ever.
const SLOW_MS = 100;

// The cluster recognizes a repeat for ten minutes. Half of that is left for a copy that is under way.
const TIMEOUT_MS_MAX = 300_000;

// A server may close the connection during a longer body. That would look like an outage, for which a worker waits.
const BODY_BYTES_MAX = 5 << 20;

// Node's codes for a server that it does not trust, and has therefore sent nothing.
const CERTIFICATE_ERRORS = /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^(ERR_TLS_)?CERT_/;

/**
 * @typedef {object} Request
 * @property {string} path
 * @property {string} [body] Makes it a POST.
 * @property {string} [method] In place of POST.
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {(json: any) => void} [check] Throws if a successful response is of no use.
 */

/** Sends requests to one server of a cluster, and moves on to the next when that fails. */
export class Servers {
  /** @type {string[]} */
  #urls;
  #headers;
  #timeoutMs;
  #fetch;
  #current;
  #hasHadResponse = false;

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
    this.#timeoutMs = timeoutMs;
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
  async send(request) {
    const { body = "", signal } = request;
    // A character takes three bytes at most.
    if (3 * body.length > BODY_BYTES_MAX && new TextEncoder().encode(body).length > BODY_BYTES_MAX) {
      const detail = `a request can have at most ${BODY_BYTES_MAX} bytes`;
      throw new ChorusError({ code: "too_large", status: 413, detail, cure: "Write less at once" });
    }
    const elapsedMs = startStopwatch();
    // One server that hangs must leave time for the others.
    const attemptMs = Math.min(ATTEMPT_MS, this.#timeoutMs / Math.min(this.#urls.length, 2));
    let maybeApplied = false;
    const untrusted = new Set();
    for (let failures = 1; ; failures++) {
      const isProbe = failures === 1 && !this.#hasHadResponse && this.count > 1;
      const limitMs = Math.min(isProbe ? FIRST_ATTEMPT_MS : attemptMs, attemptMs, this.#timeoutMs - elapsedMs());
      try {
        return await this.sendOnce(request, limitMs);
      } catch (error) {
        if (error === signal?.reason || !(error instanceof ChorusError)) throw error;
        if (error.code === "bad_certificate") untrusted.add(error.problem.server);
        else maybeApplied ||= request.body !== undefined && isOutage(error);
        error.maybeApplied = maybeApplied;
        if (!isOutage(error) || untrusted.size === this.#urls.length) throw error;
        await pause(Math.min(backoffMs(failures), Math.max(0, this.#timeoutMs - elapsedMs())), signal);
        if (elapsedMs() >= this.#timeoutMs) throw error;
      }
    }
  }

  /**
   * @param {Request} request
   * @returns {Promise<{json: any, headers: Headers}>}
   */
  async sendOnce(request, timeoutMs = ATTEMPT_MS) {
    const { url } = this;
    const { signal } = request;
    signal?.throwIfAborted();
    const start = performance.now();
    const attempt = new AbortController();
    const abort = () => attempt.abort();
    signal?.addEventListener("abort", abort);
    const timer = setTimeout(() => attempt.abort(new Error("it has not responded in time")), timeoutMs);
    try {
      const response = await this.open(url, request, attempt.signal);
      const json = await response.json();
      request.check?.(json);
      return { json, headers: response.headers };
    } catch (error) {
      if (signal?.aborted && performance.now() - start >= SLOW_MS) this.noteFailure(url, error);
      signal?.throwIfAborted();
      throw this.noteFailure(url, error);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }

  /**
   * Returns a successful response whose body is not read yet. Pass any error to `noteFailure`.
   * @param {string} url
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  async open(url, { path, body, method = "POST", headers }, signal) {
    // Browsers refuse a fetch that is called as the method of another object.
    const fetch = this.#fetch;
    const response = await fetch(url + path, {
      method: body === undefined ? "GET" : method,
      headers: { ...this.#headers, ...headers },
      body,
      signal,
      // A redirect would turn a publish into a read, which succeeds.
      redirect: "error",
    });
    this.#hasHadResponse = true;
    if (response.ok) return response;
    const { status } = response;
    // A proxy sends its own errors as HTML.
    const problem = response.headers.get("Content-Type")?.includes("json") ? await response.json() : {};
    // In Node, an unread body holds its connection until the garbage collector finds it.
    if (!response.bodyUsed) response.body?.cancel?.().catch(() => {});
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
    if (isOutage(error) && url === this.url) this.#current = (this.#current + 1) % this.#urls.length;
    return error;
  }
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
  return new ChorusError({ code: "unreachable", detail, cure });
}
