import { SMALL_BYTES } from "./link.js";
import { ShardMap } from "./shards.js";
import { nowMs, onAbort, onExpiry } from "./wait.js";

/** @import { Deadline } from "./deadline.js" */
/** @import { Request, Servers } from "./servers.js" */
/** @import { Window } from "./window.js" */

/** @typedef {{request: Request, isRetry: boolean, bytes: number, deadline: Deadline}} Need An attempt that is due. */
/** @typedef {Need & {admit: (turn: Turn) => void}} Waiter */

/**
 * @typedef {object} Turn The right to make one attempt at a server.
 * @property {Queue} queue
 * @property {string} url
 * @property {number} bytes What it counts against the window.
 * @property {number} windowBytes The size of the window when it began.
 */

// Idle connections stay open for a while, so a client that goes from server to server has some to each.
const ATTEMPTS_MAX = 512;
const ATTEMPTS_PER_SERVER_MAX = 96;
const ATTEMPTS_PER_QUEUE_MAX = 32;

// A queue that has not advanced for this long may be held up by a shard that is down.
const STALL_MS = 250;
const MAP_INTERVAL_MS = 1_000;

// On a slow link, queues stall all the time, and the map must not take much of it.
const KNOWN_MAP_INTERVAL_MS = 10_000;

/**
 * Limits the attempts, and so the connections, at each server. The others wait for whichever server is in use. Each
 * kind of request has a queue for each shard, and the queues that are in use have equal shares of the limit. Those for
 * jobs divide a limit of their own. Large requests have queues apart, each of which also keeps to the window.
 */
export class Pool {
  shards = new ShardMap();
  #servers;
  #window;
  /** @type {Map<string, Queue>} */
  #queues = new Map();
  /** @type {Set<Waiter>} Those of all queues that have not left, in their order. */
  #waiters = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #stallTimer;
  #mapDueAt = -Infinity;

  /**
   * @param {Servers} servers After each change of the one in use, call `admitWaiting`.
   * @param {Window} window
   */
  constructor(servers, window) {
    this.#servers = servers;
    this.#window = window;
  }

  /**
   * Returns undefined if the deadline or the request's signal comes before its turn.
   * @param {Need} need
   * @returns {Turn | Promise<Turn | undefined>}
   */
  acquire(need) {
    const { request, deadline } = need;
    const queue = this.#queueFor(need);
    if (!queue.hasWaiters && this.#hasRoomIn(queue)) return this.#begin(queue, need);
    return new Promise((resolve) => {
      const end = (/** @type {Turn | undefined} */ turn = undefined) => {
        this.#waiters.delete(waiter);
        if (this.#waiters.size === 0) clearTimeout(this.#stallTimer);
        stopTimer();
        stopListening();
        deadline.waitIn(undefined);
        resolve(turn);
      };
      const waiter = { ...need, admit: end };
      const stopTimer = onExpiry(() => deadline.leftMs(), end);
      const stopListening = onAbort(request.signal, end);
      if (this.#waiters.size === 0) this.#watchForStalls();
      this.#waiters.add(waiter);
      queue.push(waiter);
    });
  }

  /**
   * @param {Turn} turn
   * @param {Need} need
   * @param {boolean} hasOutcome
   */
  release(turn, need, hasOutcome) {
    const { queue } = turn;
    if (hasOutcome && this.#waiters.size > 0) {
      queue.advancedAt = this.#servers.clock.nowMs();
      // The outcome of a retry is also progress for those that have waited behind its first attempt.
      const first = this.#queues.get(this.#queueNameOf({ ...need, isRetry: false }));
      if (first) first.advancedAt = queue.advancedAt;
    }
    queue.end(turn);
    if (hasOutcome && queue.isForLarge) queue.discountOutdated(this.#window.bytes);
    this.#admitFrom(queue);
  }

  /**
   * Batches that share their queue take half the window each, so that the link has no idle time between them.
   * @param {Turn} turn
   */
  batchBytesOf({ queue, url }) {
    const isAlone = !queue.hasWaiters && queue.attemptsAt(url) === 1;
    return this.#window.bytes / (isAlone ? 1 : 2);
  }

  admitWaiting() {
    for (const queue of this.#queues.values()) this.#admitFrom(queue);
  }

  /**
   * A batch that is still to be made counts as half the window, until its sender corrects that.
   * @param {Queue} queue
   * @param {Need} need
   */
  #begin(queue, { request, bytes }) {
    const windowBytes = this.#window.bytes;
    return queue.begin(this.#servers.url, request.batch ? Math.min(bytes, windowBytes / 2) : bytes, windowBytes);
  }

  /** @param {Queue} queue */
  #admitFrom(queue) {
    while (queue.hasWaiters && this.#hasRoomIn(queue)) {
      const waiter = queue.shift();
      if (this.#waiters.has(waiter)) waiter.admit(this.#begin(queue, waiter));
    }
    if (queue.isIdle) this.#queues.delete(queue.name);
  }

  /** @param {Queue} queue */
  #hasRoomIn(queue) {
    const { url, count } = this.#servers;
    const attempts = queue.attemptsAt(url);
    if (attempts === 0) return true;
    if (attempts >= ATTEMPTS_PER_QUEUE_MAX) return false;
    if (queue.isForLarge && queue.bytesAt(url) >= this.#window.bytes) return false;
    const limit = Math.min(ATTEMPTS_PER_SERVER_MAX, ATTEMPTS_MAX / count);
    const queues = [...this.#queues.values()];
    // Renewals must keep their pace, however many shards a burst of other calls reaches.
    if (queue.isForJobs) return attempts * queues.filter((one) => one.isForJobs).length < limit;
    if (attempts * queues.length >= limit) return false;
    // Earlier queues keep their larger shares until those attempts end.
    return queues.reduce((sum, one) => sum + one.attemptsAt(url), 0) < 2 * limit;
  }

  /** @param {Need} need */
  #queueFor(need) {
    const name = this.#queueNameOf(need);
    const queue = this.#queues.get(name) ?? new Queue(name);
    this.#queues.set(name, queue);
    return queue;
  }

  /** @param {Need} need */
  #queueNameOf({ request, isRetry, bytes }) {
    const size = bytes > SMALL_BYTES ? "large" : "small";
    return `${kindOf(request, isRetry)} ${size} ${this.shards.shardOf(request)}`;
  }

  #watchForStalls() {
    this.#stallTimer = setTimeout(() => {
      this.#watchForStalls();
      const now = this.#servers.clock.nowMs();
      const isStalled = [...this.#queues.values()].some((one) => one.hasWaiters && now - one.advancedAt >= STALL_MS);
      if (isStalled && nowMs() >= this.#mapDueAt) this.#sortByShard();
    }, STALL_MS);
  }

  async #sortByShard() {
    this.#mapDueAt = Infinity;
    const { status, json } = await this.#servers.askForSlots();
    const hasChanged = this.shards.learn(json);
    this.#mapDueAt = nowMs() + (status === 200 && !hasChanged ? KNOWN_MAP_INTERVAL_MS : MAP_INTERVAL_MS);
    if (!hasChanged) return;
    for (const queue of this.#queues.values()) queue.clear();
    for (const waiter of this.#waiters) this.#queueFor(waiter).push(waiter);
    this.admitWaiting();
  }
}

/**
 * A burst of calls must not let a lease run out, hold up a lane, or delay a retry until its first copy is forgotten.
 * @param {Request} request
 * @param {boolean} isRetry
 */
function kindOf(request, isRetry) {
  if (request.isForJob) return "jobs";
  if (isRetry) return "retries";
  // These stay at a hung server for long, and other calls must not wait behind them.
  if (request.outwaitsSilence) return "transactions";
  // These may count as large, and yet their calls must pass an upload.
  if (request.isShared) return "shared";
  return request.lane ? "batches" : "calls";
}

export class Queue {
  /** When a request that has passed it last had a clear outcome. */
  advancedAt = -Infinity;
  /** @type {Turn[]} Those that are under way. */
  #attempts = [];
  /** @type {Waiter[]} The oldest ones, in reverse, because `shift` would copy a long array. */
  #front = [];
  /** @type {Waiter[]} */
  #back = [];

  /** @param {string} name */
  constructor(name) {
    this.name = name;
    this.isForJobs = name.startsWith("jobs");
    this.isForLarge = name.includes("large");
  }

  get hasWaiters() {
    return this.#front.length + this.#back.length > 0;
  }

  get isIdle() {
    return this.#attempts.length === 0 && !this.hasWaiters;
  }

  /** @param {Waiter} waiter */
  push(waiter) {
    waiter.deadline.waitIn(this);
    this.#back.push(waiter);
  }

  shift() {
    if (this.#front.length === 0) this.#front = this.#back.splice(0).reverse();
    return /** @type {Waiter} */ (this.#front.pop());
  }

  clear() {
    this.#front = [];
    this.#back = [];
  }

  /** @param {string} url */
  attemptsAt(url) {
    return this.#attempts.filter((turn) => turn.url === url).length;
  }

  /** @param {string} url */
  bytesAt(url) {
    return this.#attempts.reduce((sum, turn) => sum + (turn.url === url ? turn.bytes : 0), 0);
  }

  /**
   * Stops counting the attempts that began when the window was more than twice as large. The first response after an
   * outage shrinks the window. TCP may hold the other attempts back for seconds more, and they would keep it closed.
   * @param {number} windowBytes
   */
  discountOutdated(windowBytes) {
    for (const turn of this.#attempts) if (turn.windowBytes > 2 * windowBytes) turn.bytes = 0;
  }

  /**
   * @param {string} url
   * @param {number} bytes
   * @param {number} windowBytes
   * @returns {Turn}
   */
  begin(url, bytes, windowBytes) {
    const turn = { queue: this, url, bytes, windowBytes };
    this.#attempts.push(turn);
    return turn;
  }

  /** @param {Turn} turn */
  end(turn) {
    this.#attempts.splice(this.#attempts.indexOf(turn), 1);
  }
}
