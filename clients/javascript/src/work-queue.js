import { hasCode, refuseUnknown } from "./errors.js";
import { segmentOf } from "./values.js";

/** @import { PendingWrites } from "./pending-writes.js" */
/** @import { Servers } from "./servers.js" */
/** @import { Fields } from "./values.js" */

const PAGE_JOBS = 1_000;

/**
 * @typedef {object} QueueDescription
 * @property {number} waiting New jobs, and retries whose time has come.
 * @property {number} running
 * @property {number} delayed The jobs that have failed or were postponed, and whose time has not come.
 * @property {number} dead The dead letters that were neither replayed nor discarded.
 * @property {boolean} isPaused
 * @property {{key: string, jobs: number}[]} longestBacklogs Up to ten keys with ten jobs or more, the longest first.
 * @property {{key: string, jobs: number}[]} pausedKeys Up to 100. A key is shown by its first 64 bytes.
 */

/**
 * @typedef {object} JobDescription
 * @property {"running" | "delayed" | "waiting" | "dead"} state
 * @property {number} partition
 * @property {number} offset
 * @property {number | null} attempt How many attempts have begun.
 * @property {Date | null} due When its lease or its delay ends.
 * @property {Date | null} died
 * @property {string | null} error Why its last attempt has failed.
 */

/** @typedef {{offset: number, partition?: number}} JobPlace The partition is needed if the topic has several. */

/** @typedef {{signal?: AbortSignal}} Abortable */

/**
 * What an operator does with one work queue. If a response is lost, the repeat of a call for one job may fail with the
 * code "no_job" and with `maybeApplied`.
 */
export class WorkQueue {
  #servers;
  #writes;
  #path;

  /**
   * @param {Servers} servers
   * @param {PendingWrites} writes
   * @param {string} topic
   * @param {string} consumer
   */
  constructor(servers, writes, topic, consumer) {
    this.#servers = servers;
    this.#writes = writes;
    this.#path = `/topic/${segmentOf(topic)}/consumer/${segmentOf(consumer)}`;
  }

  /**
   * Counts its jobs and dead letters. Returns null if there is no such work queue.
   * @param {Abortable} options
   * @returns {Promise<QueueDescription | null>}
   */
  async describe({ signal, ...rest } = {}) {
    refuseUnknown(rest);
    try {
      const { json } = await this.#servers.send({ path: this.#path, signal });
      return json.jobs ? descriptionOf(json) : null;
    } catch (error) {
      if (hasCode(error, "no_topic", "no_consumer")) return null;
      throw error;
    }
  }

  /**
   * The jobs that were handed out and are not done, and then the dead ones. All are read before any is returned,
   * because replaying one would shift the later pages.
   * @param {{state?: JobDescription["state"], limit?: number} & Abortable} options
   * @returns {Promise<JobDescription[]>}
   */
  async jobs({ state, limit = Infinity, signal, ...rest } = {}) {
    refuseUnknown(rest);
    const jobs = [];
    for (let hasMore = true; hasMore && jobs.length < limit;) {
      const query = new URLSearchParams({ skip: `${jobs.length}` });
      query.set("limit", `${Math.min(limit - jobs.length, PAGE_JOBS)}`);
      if (state !== undefined) query.set("state", state);
      const { json } = await this.#servers.send({ path: `${this.#path}/jobs?${query}`, signal });
      jobs.push(...json.jobs.map(jobOf));
      hasMore = json.more;
    }
    return jobs;
  }

  /**
   * Hands out no more jobs. Those that are running may finish.
   * @param {Abortable} options
   */
  async pause(options = {}) {
    await this.#post("pause", {}, options);
  }

  /**
   * Ends `pause`. Paused keys stay paused.
   * @param {Abortable} options
   */
  async resume(options = {}) {
    await this.#post("resume", {}, options);
  }

  /**
   * Ends the delay of one job.
   * @param {JobPlace} job
   * @param {Abortable} options
   */
  async retry(job, options = {}) {
    await this.#post("retry", placeOf(job), options);
  }

  /**
   * Ends the delays of all jobs, and returns their number.
   * @param {Abortable} options
   * @returns {Promise<number>}
   */
  async retryAll(options = {}) {
    return (await this.#post("retry", {}, options)).retried;
  }

  /**
   * Makes a job that was handed out a dead letter. If it is running, its effects are refused.
   * @param {JobPlace} job
   * @param {Abortable} options
   */
  async giveUp(job, options = {}) {
    await this.#post("give-up", placeOf(job), options);
  }

  /**
   * Gives a dead job back to this queue alone, under its old offset and with fresh attempts.
   * @param {JobPlace} job
   * @param {{all?: boolean} & Abortable} options `all` publishes its message again instead, for all consumers.
   */
  async replay(job, { all = false, ...options } = {}) {
    await this.#post("replay", { ...placeOf(job), all, alone: !all }, options);
  }

  /**
   * Removes a dead letter without running its job. This cannot be undone.
   * @param {JobPlace} job
   * @param {Abortable} options
   */
  async discard(job, options = {}) {
    await this.#post("discard", placeOf(job), options);
  }

  /**
   * Hands out no more jobs of a key, including future ones. Those that are running may finish.
   * @param {string} key
   * @param {Abortable} options
   */
  async pauseKey(key, options = {}) {
    await this.#post("pause", keyOf(key), options);
  }

  /**
   * @param {string} key
   * @param {Abortable} options
   */
  async resumeKey(key, options = {}) {
    await this.#post("resume", keyOf(key), options);
  }

  /**
   * Makes dead letters of the unfinished jobs that a key has now, and returns their number. If it fails, the key stays
   * paused until the next purge or resume.
   * @param {string} key
   * @param {{discard?: boolean} & Abortable} options `discard` drops the jobs instead, which cannot be undone.
   */
  async purgeKey(key, options = {}) {
    if (typeof options !== "object") throw new TypeError("the options must be an object, such as { discard: true }");
    const { discard = false, ...rest } = options;
    let count = 0;
    /** @type {number[] | undefined} */
    let ends;
    while (true) {
      const part = await this.#post("purge", { ...keyOf(key), discard, ends }, rest);
      count += part.purged;
      if (!part.more) return count;
      ends = part.ends;
    }
  }

  /**
   * Sets how many jobs of a key run at once. With more than 1 they have no order. A missing queue is created.
   * @param {number} count
   * @param {Abortable} options
   */
  async setJobsPerKey(count, { signal, ...rest } = {}) {
    refuseUnknown(rest);
    if (!Number.isInteger(count)) throw new TypeError("count must be an integer");
    const body = JSON.stringify({ jobs_per_key: count });
    await this.#writes.track(this.#servers.send({ path: this.#path, method: "PUT", body, signal }));
  }

  /**
   * @param {string} action
   * @param {Fields} fields
   * @param {Abortable} options
   */
  async #post(action, fields, { signal, ...rest }) {
    refuseUnknown(rest);
    // A purge works for seconds before it responds, and a second attempt would not count the jobs of the first.
    const outwaitsSilence = action === "purge";
    const request = { path: `${this.#path}/${action}`, body: JSON.stringify(fields), signal, outwaitsSilence };
    return (await this.#writes.track(this.#servers.send(request))).json;
  }
}

/**
 * Without a key, the request would concern the whole queue.
 * @param {string} key
 */
function keyOf(key) {
  if (typeof key !== "string") throw new TypeError("the key must be a string");
  return { key };
}

/**
 * Without an offset, a retry would concern all jobs.
 * @param {JobPlace} job
 */
function placeOf(job) {
  if (!Number.isInteger(job?.offset)) throw new TypeError("name the job by an object with its offset");
  return { offset: job.offset, partition: job.partition };
}

/** @param {Fields} consumer */
function descriptionOf({ jobs: { waiting, running, delayed, dead }, paused, order_by_key: keys }) {
  const backlogsOf = (/** @type {Fields[]} */ list = []) => list.map(({ key, jobs }) => ({ key, jobs }));
  const backlogs = { longestBacklogs: backlogsOf(keys?.longest), pausedKeys: backlogsOf(keys?.paused) };
  return { waiting, running, delayed, dead, isPaused: paused, ...backlogs };
}

/** @param {Fields} job */
function jobOf({ state, partition, offset, attempt, due, died, error }) {
  return { state, partition, offset, attempt, due: due && new Date(due), died: died && new Date(died), error };
}
