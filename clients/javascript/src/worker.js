// Takes the jobs of a queue. An Attempt does the rest for each.

import { ChorusError, hasCode, isOutage, isTemporary, refuseUnknown } from "./errors.js";
import { Intake } from "./intake.js";
import { Attempt } from "./job.js";
import { Leases } from "./leases.js";
import { durationOf, segmentOf } from "./values.js";
import { backoffMs, pause } from "./wait.js";
import { acknowledger } from "./writes.js";

/** @import { Queue } from "./job.js" */
/** @import { Request } from "./servers.js" */
/** @import { Fields } from "./values.js" */

// A take is never cut off, which could cost its jobs an attempt. So this is also how long an idle worker needs to stop.
const WAIT = "2s";

const CONCURRENCY_MAX = 1_024;

// A longer timer would fire at once.
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/**
 * @typedef {object} WorkOptions
 * @property {AbortSignal} [signal] Stops the worker, which lets its running jobs end first.
 * @property {number} [concurrency] How many jobs run at a time. The default is 1.
 * @property {boolean} [orderByKey] Runs the jobs of each key in order. Creates such a queue, and fails on any other.
 * @property {boolean} [fifo] Runs the jobs of each partition in order. Creates a FIFO queue, and fails on any other.
 * @property {number} [tries] After this many attempts a job is a dead letter. The default is 5, within 15 seconds,
 *   and no limit in a queue with order.
 * @property {string} [retryFor] Keeps trying for this long instead, such as "24h".
 * @property {number} [timeoutMs] A handler that takes longer has failed. The default is one minute.
 * @property {number} [leaseMs] How long the jobs of a crashed worker wait. The default is 30 seconds.
 * @property {string} [deadLetters] The topic for dead letters, in place of {TOPIC}.CONSUMER.dead.
 */

/**
 * @param {Pick<Queue, "servers" | "onError" | "topic" | "consumer" | "handler">} target
 * @param {WorkOptions} options
 */
export async function work(target, options) {
  const {
    signal,
    concurrency = 1,
    orderByKey,
    fifo,
    tries,
    retryFor,
    timeoutMs = 60_000,
    leaseMs = 30_000,
    deadLetters,
    ...rest
  } = options;
  refuseUnknown(rest);
  // Calling a generator runs none of its code, so its jobs would be acknowledged undone.
  if (typeof target.handler !== "function" || target.handler.constructor.name.includes("Generator")) {
    throw new TypeError("the handler must be a function, and not a generator");
  }
  requireCount("concurrency", concurrency, CONCURRENCY_MAX);
  requireCount("timeoutMs", timeoutMs, TIMEOUT_MS_MAX);
  const settings = new URLSearchParams({ wait: WAIT, lease: `${leaseMs}ms` });
  if (orderByKey) settings.set("order_by_key", "true");
  if (fifo) settings.set("fifo", "true");
  if (tries !== undefined) settings.set("tries", `${tries}`);
  if (retryFor !== undefined) settings.set("retry_for", `${durationOf("retryFor", retryFor)}`);
  if (deadLetters !== undefined) settings.set("dead_letters", deadLetters);

  /** @type {unknown[]} */
  const fatalErrors = [];
  const isStopping = () => Boolean(signal?.aborted) || fatalErrors.length > 0;
  const path = `/topic/${segmentOf(target.topic)}/consumer/${segmentOf(target.consumer)}`;
  const acknowledge = acknowledger(target.servers, `${path}/ack`);
  const leases = new Leases(target.servers, path, leaseMs);
  const end = new AbortController();
  leases.renewUntil(end.signal);
  const queue = { ...target, path, acknowledge, leases, timeoutMs, isStopping, fatalErrors };
  const places = new Places(concurrency);
  // Jobs whose workers may have crashed because of them. The cluster gives a worker one at a time.
  const suspects = new Set();
  const intake = new Intake(leaseMs);
  let lastNote;
  while (!isStopping()) {
    try {
      const { messages, note } = await take(queue, `${settings}`, places.free, intake, suspects.size > 0);
      // Such as a pause, or a topic that is missing because its name is mistyped.
      if (note && note !== lastNote)
        queue.onError(new ChorusError({ code: "idle", detail: `a worker waits: ${note}` }));
      lastNote = note;
      for (const fields of messages) {
        if (fields.suspect) suspects.add(fields);
        const attempt = new Attempt(queue, fields).run().catch((error) => fatalErrors.push(error));
        places.occupy(attempt.then(() => suspects.delete(fields)));
      }
    } catch (error) {
      fatalErrors.push(error);
    }
    await places.untilFree(1);
  }
  await places.untilFree(concurrency);
  end.abort();
  if (fatalErrors.length > 0) throw fatalErrors[0];
}

/**
 * Waits for the end of any outage.
 * @param {Queue} queue
 * @param {string} settings
 * @param {number} freePlaces
 * @param {Intake} intake
 * @param {boolean} holdsSuspect
 * @returns {Promise<{messages: Fields[], note?: string}>}
 */
async function take(queue, settings, freePlaces, intake, holdsSuspect) {
  const headers = { "X-Chorus-Holds-Suspect": `${holdsSuspect}`, "X-Chorus-Bytes-Max": `${intake.bytesMax}` };
  for (let failures = 1; !queue.isStopping(); failures++) {
    try {
      const path = `${queue.path}/take?${settings}&limit=${Math.min(freePlaces, intake.jobsMax)}`;
      const { json, download } = await takeOnce(queue, { path, body: "", headers }, intake);
      intake.noteTake(json.messages.length, download);
      return json;
    } catch (error) {
      if (!isTemporary(error) && !hasCode(error, "no_topic")) throw error;
      queue.onError(error);
      await pause(backoffMs(failures));
    }
  }
  return { messages: [] };
}

/**
 * A job that may need longer than its lease to arrive has its receipt in a header, so that it is renewed meanwhile.
 * @param {Queue} queue
 * @param {Request} request
 * @param {Intake} intake
 */
async function takeOnce(queue, request, intake) {
  const { servers, leases } = queue;
  let receipt = "";
  let takeName = "";
  const onHeaders = (/** @type {Headers} */ headers) => {
    takeName = headers?.get("X-Chorus-Take") ?? "";
    receipt = headers?.get("X-Chorus-Receipt") ?? "";
    if (receipt) leases.hold(receipt, () => {});
  };
  try {
    return await servers.sendOnce({ ...request, onHeaders });
  } catch (error) {
    if (takeName) {
      intake.noteBreak();
      await giveBack(queue, takeName, error);
    }
    throw error;
  } finally {
    leases.drop(receipt);
  }
}

/**
 * Returns the jobs of a response that has not arrived, with their attempts. It waits for the end of an outage, because
 * a lease that lapses instead counts as a crash, and this worker's next take would void the receipts.
 * @param {Queue} queue
 * @param {string} takeName
 * @param {unknown} cause
 */
async function giveBack({ servers, path, isStopping }, takeName, cause) {
  const body = JSON.stringify({ take: takeName, error: `${cause}` });
  for (let failures = 1; ; failures++) {
    try {
      await servers.send({ path: `${path}/release`, body, isForJob: true });
      return;
    } catch (error) {
      if (!isOutage(error) || isStopping()) return;
      await pause(backoffMs(failures));
    }
  }
}

/**
 * @param {string} name
 * @param {number} value
 * @param {number} most
 */
function requireCount(name, value, most) {
  if (!Number.isInteger(value) || value < 1 || value > most) throw new RangeError(`${name} must be from 1 to ${most}`);
}

/** Counts how many more jobs may run. One caller at a time can wait. */
class Places {
  /** @type {(value?: unknown) => void} */
  #onFreed = () => {};

  /** @param {number} count */
  constructor(count) {
    this.free = count;
  }

  /** @param {Promise<unknown>} attempt It must not reject. */
  async occupy(attempt) {
    this.free--;
    await attempt;
    this.free++;
    this.#onFreed();
  }

  /** @param {number} count */
  async untilFree(count) {
    while (this.free < count) {
      await new Promise((resolve) => {
        this.#onFreed = resolve;
      });
    }
  }
}
