/** A request was refused, or no server has responded in time. */
export class ChorusError extends Error {
  name = "ChorusError";

  /** Whether a write may have been applied, or may still be, because a response was lost. */
  maybeApplied = false;

  /** @param {{code: string, detail: string, status?: number, cure?: string, [field: string]: any}} problem */
  constructor(problem) {
    super(problem.cure ? `${problem.detail}. ${problem.cure}` : problem.detail);
    /** What a program should test, such as "condition_failed". */
    this.code = problem.code;
    /** The status of HTTP; 0 if there was no response. */
    this.status = problem.status ?? 0;
    /** All that the server has said, such as the `key` of a condition. */
    this.problem = problem;
  }
}

/** A handler throws this for a job that can never succeed. It becomes a dead letter without further tries. */
export class RejectJob extends Error {
  name = "RejectJob";
}

/**
 * A handler throws this to get its job again later, as for a rate limit. That is no failure: it uses no attempt, and is
 * not reported. The effects are dropped. In a queue with order, the later jobs wait.
 */
export class PostponeJob extends Error {
  name = "PostponeJob";

  /** @param {string} delay With a unit, such as "500ms" or "1h30m". Up to seven days. */
  constructor(delay) {
    if (typeof delay !== "string") throw new TypeError('delay must be a string with a unit, such as "500ms" or "90s"');
    super(`the handler has postponed its job by ${delay}`);
    this.delay = delay;
  }
}

/** Calling a generator runs none of its code, so its transaction would succeed with nothing done. */
export class GeneratorError extends TypeError {
  constructor() {
    super("a handler or transaction must not return a generator; use a plain or an async function");
  }
}

/**
 * The stack of a ChorusError would show only this library.
 * @param {unknown} error
 */
export const printError = (error) => console.warn("chorus:", error instanceof ChorusError ? error.message : error);

// Node's codes for a server that it does not trust, and has therefore sent nothing.
const CERTIFICATE_ERRORS = /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^(ERR_TLS_)?CERT_/;

export const lateness = () => new Error("it has not responded in time");

export const connectTimeout = () =>
  new Error("fetch failed", { cause: { syscall: "connect", message: "it has not accepted a connection in time" } });

/**
 * @param {string} url
 * @param {any} error Of fetch, which in Node keeps the reason in its cause.
 */
export function unreachable(url, error) {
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
  // Bun has the reason in the error itself.
  return new ChorusError(isConnectFailure(error?.cause ?? error) ? { ...problem, unsent: "no_listener" } : problem);
}

/**
 * A code such as EHOSTUNREACH is not enough, because an open connection can fail with it too. Deno's failures to
 * connect do not count, because they also follow a silent repeat of a request that has arrived.
 * @param {any} cause
 * @returns {boolean}
 */
function isConnectFailure(cause) {
  // Node has tried each address of a name.
  if (cause?.errors?.length > 0) return cause.errors.every(isConnectFailure);
  if (["ECONNREFUSED", "UND_ERR_CONNECT_TIMEOUT", "ERR_PROXY_TUNNEL"].includes(cause?.code)) return true;
  return ["connect", "getaddrinfo"].includes(cause?.syscall);
}

// No response, or what a server or proxy says when another attempt may succeed.
const OUTAGES = [0, 408, 429, 500, 502, 503, 504];

/** @param {number} status */
export const isOutageStatus = (status) => OUTAGES.includes(status);

/** @param {unknown} error */
export const isOutage = (error) => error instanceof ChorusError && isOutageStatus(error.status);

/**
 * Whether a worker should wait: for the end of an outage, or for room in a topic, a disk or the memory quota.
 * @param {unknown} error
 */
export const isTemporary = (error) => (error instanceof ChorusError && error.status === 507) || isOutage(error);

/**
 * @param {unknown} error
 * @param {string[]} codes
 */
export const hasCode = (error, ...codes) => error instanceof ChorusError && codes.includes(error.code);

/**
 * A misspelled option must not be ignored: a message that was meant for later would be published at once.
 * @param {object} rest What is left of the options once the known ones are taken.
 */
export function refuseUnknown(rest) {
  const [name] = Object.keys(rest);
  if (name !== undefined) throw new TypeError(`this call has no option "${name}"`);
}
