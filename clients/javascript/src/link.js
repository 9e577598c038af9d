// Tells a slow link from a dead server. See docs/design/http-clients.md.

import { nowMs } from "./wait.js";
import { BYTES_MIN, Window } from "./window.js";

/** @import { Clock } from "./deadline.js" */

/** A longer request counts against the window, and gets time for its size. */
export const SMALL_BYTES = 1 << 10;

// The lowest rate that counts as progress, for all transfers of a client together.
const BYTES_PER_MS_MIN = 4;

// With these, a fast link is in full use after one round trip. A window that is too large only makes requests long.
const FIRST_WINDOW_BYTES = 128 << 10;
const GROWTH_MAX = 32;

// For how long the requests in the window may delay each other, beyond twice the time that a lone one takes.
const QUEUE_MS = 1_000;

// The duration of a write that exceeds the window may be due to its size, or to its servers. This much is put down to
// the servers, so that large messages to a distant cluster do not go one by one.
const LARGE_BASE_MS_MAX = 2_000;

// A transfer is slow once it has lasted this long. A slow upload has its server probed at this interval.
const SLOW_MS = 1_000;
const PROBE_TIMEOUT_MS = 10_000;
const POLL_MS = 250;

// An upload is taken to get at least this part of the rate that the others reach.
const FAIRNESS = 1 / 4;

// A request of this part of the window crosses the link in a fraction of a second.
const QUICK_PART = 1 / 8;

// After a stuck write, uploads do not pause the clock for this long. It is two default timeouts, so that the calls of
// a batch expire. It has an end, or an upload that needs longer than a timeout could never succeed again.
const DOUBT_MS = 60_000;

// A small request that has had no response for this long waits for its server, and takes no share of the link.
const IDLE_MS = 5_000;

/** What a client knows about the way to its servers. */
export class Link {
  /** Limits the bytes that the large requests of a queue have under way. */
  window = new Window(FIRST_WINDOW_BYTES, GROWTH_MAX);
  /** @type {Set<Transfer>} */
  transfers = new Set();
  /** Until then, uploads do not pause the clock. */
  doubtedUntil = -Infinity;
  /** Of all requests that have succeeded. */
  deliveredBytes = 0;
  #largeTransfers = 0;
  /** When a slow upload first failed, unless one has succeeded since. */
  #failedAt = Infinity;
  /** How long a write takes that waits behind no other. The first value is a guess. */
  #baseMs = 250;
  #isReady;
  /** @type {Map<string, {readyAt: number, dueAt: number, cancellation?: AbortController}>} */
  #probes = new Map();

  /**
   * @param {Clock} clock
   * @param {(url: string, signal: AbortSignal) => Promise<boolean>} isReady Asks a server. It must not reject.
   */
  constructor(clock, isReady) {
    this.clock = clock;
    this.#isReady = isReady;
  }

  /**
   * @param {string} url
   * @param {number} bytes Of the request.
   * @param {number} spareMs What is left of the call's time if this attempt times out.
   */
  begin(url, bytes, spareMs) {
    const transfer = new Transfer(this, url, bytes, this.#largeTransfers === 0);
    transfer.hasTimeForRepeat = this.clock.canPause && spareMs > PROBE_TIMEOUT_MS;
    this.transfers.add(transfer);
    if (transfer.isLarge) this.#largeTransfers++;
    return transfer;
  }

  /** @param {Transfer} transfer */
  end(transfer) {
    this.transfers.delete(transfer);
    if (transfer.isLarge) this.#largeTransfers--;
    // A probe must not keep the program from ending.
    if (this.transfers.size === 0) for (const probe of this.#probes.values()) probe.cancellation?.abort();
  }

  /** @param {Transfer} transfer A write that has succeeded. */
  noteDelivery({ bytes, startedAt, deliveredBefore, isAlone, isLarge, isSlowUpload }) {
    const elapsedMs = nowMs() - startedAt;
    this.deliveredBytes += bytes;
    // A quick write proves nothing about a slow one, which may be for another shard.
    if (isSlowUpload) {
      this.doubtedUntil = -Infinity;
      this.#failedAt = Infinity;
    }
    // When a disk or route becomes slower, the window shrinks until a request is alone, and then grows again.
    if (isAlone && bytes <= 2 * BYTES_MIN) this.#baseMs = elapsedMs;
    else if (isAlone && bytes > 2 * this.window.bytes) this.#baseMs = Math.min(elapsedMs, LARGE_BASE_MS_MAX);
    else this.#baseMs = Math.min(this.#baseMs, elapsedMs);
    if (isLarge) this.window.adjust(this.deliveredBytes - deliveredBefore, elapsedMs, 2 * this.#baseMs + QUEUE_MS);
  }

  /**
   * A write that waits at a ready server looks like a slow upload until it fails. Its repeats must not pause the clock
   * again. Only a connection that breaks may be the fault of the link, so that gets a second chance.
   * @param {Transfer} transfer
   * @param {number} status 0 if there was no response.
   */
  noteOutage(transfer, status) {
    if (!transfer.hasPausedClock) return;
    const isStuck = status !== 0 || transfer.isOverdue || transfer.startedAt >= this.#failedAt;
    if (isStuck) this.doubtedUntil = nowMs() + DOUBT_MS;
    this.#failedAt = Math.min(this.#failedAt, nowMs());
  }

  /**
   * Whether an upload has the link to itself, and should have ended long ago at the measured rate. A probe would prove
   * little then: behind a load balancer, it may reach another server. If the link has become slow instead, the attempt
   * times out, the window collapses, and the repeat gets time for its size.
   * @param {Transfer} transfer
   */
  isTooFastFor(transfer) {
    return transfer.hasTimeForRepeat && this.#largeTransfers === 1 && transfer.bytes <= QUICK_PART * this.window.bytes;
  }

  /** How many transfers may be using the link. */
  countActive() {
    const idleBefore = nowMs() - IDLE_MS;
    const isActive = (/** @type {Transfer} */ one) => one.isLarge || one.movedAt > idleBefore;
    return [...this.transfers].filter(isActive).length;
  }

  /**
   * Returns when a server has last said that it is ready, and asks it again if that is due.
   * @param {string} url
   */
  probe(url) {
    const probe = this.#probes.get(url) ?? { readyAt: -Infinity, dueAt: -Infinity };
    this.#probes.set(url, probe);
    if (!probe.cancellation && nowMs() >= probe.dueAt) {
      const cancellation = new AbortController();
      const timer = setTimeout(() => cancellation.abort(), PROBE_TIMEOUT_MS);
      probe.cancellation = cancellation;
      probe.dueAt = nowMs() + SLOW_MS;
      this.#isReady(url, cancellation.signal).then((isReady) => {
        clearTimeout(timer);
        probe.cancellation = undefined;
        if (isReady) probe.readyAt = nowMs();
      });
    }
    return probe.readyAt;
  }
}

/** The progress of one attempt. */
export class Transfer {
  startedAt = nowMs();
  /** Up to this time, its bytes have moved at the lowest rate or faster. */
  movedAt = this.startedAt;
  /** When its response has begun. */
  respondedAt = Infinity;
  receivedBytes = 0;
  /** Whether its upload has been taken to move because its server has answered a probe. */
  isSlowUpload = false;
  hasPausedClock = false;
  /** Whether a repeat of it could still get time for its size. */
  hasTimeForRepeat = false;
  #link;
  #url;
  #unsentBytes;
  #deliveredSeen;

  /**
   * @param {Link} link
   * @param {string} url
   * @param {number} bytes
   * @param {boolean} isAlone
   */
  constructor(link, url, bytes, isAlone) {
    this.bytes = bytes;
    this.isLarge = bytes > SMALL_BYTES;
    this.isAlone = isAlone;
    this.deliveredBefore = link.deliveredBytes;
    this.#link = link;
    this.#url = url;
    this.#unsentBytes = this.isLarge ? bytes : 0;
    this.#deliveredSeen = link.deliveredBytes;
  }

  /** Whether its upload should have ended even at the lowest rate, and yet no response has begun. */
  get isOverdue() {
    return this.#unsentBytes <= 0 && this.respondedAt === Infinity;
  }

  /**
   * Updates the progress of the upload, and returns in how many milliseconds to call this again.
   *
   * A client cannot see how much of a request has arrived. So an upload is taken to move for as long as its server
   * answers probes, until it would have ended even with its share of the lowest rate. If other requests are faster than
   * that, its time is used up sooner: then its connection is at fault, and not the link.
   */
  pollUpload() {
    if (this.#unsentBytes <= 0) return Infinity;
    const link = this.#link;
    const untilSlowMs = this.startedAt + SLOW_MS - nowMs();
    if (untilSlowMs > 0) return untilSlowMs;
    if (link.isTooFastFor(this)) return POLL_MS;
    const elapsedMs = link.probe(this.#url) - this.movedAt;
    if (elapsedMs <= 0) return POLL_MS;
    const othersBytes = link.deliveredBytes - this.#deliveredSeen;
    const shareBytes = (BYTES_PER_MS_MIN * elapsedMs + FAIRNESS * othersBytes) / link.countActive();
    const movingMs = elapsedMs * Math.min(1, this.#unsentBytes / shareBytes);
    this.isSlowUpload = true;
    if (nowMs() >= link.doubtedUntil) {
      link.clock.pause(this.movedAt, movingMs);
      this.hasPausedClock = true;
    }
    this.movedAt += movingMs;
    this.#unsentBytes -= shareBytes;
    this.#deliveredSeen = link.deliveredBytes;
    return POLL_MS;
  }

  noteResponse() {
    this.respondedAt = nowMs();
    this.movedAt = this.respondedAt;
    this.#unsentBytes = 0;
  }

  /** @param {number} bytes Of the response's body. */
  noteReceived(bytes) {
    const now = nowMs();
    const worthMs = bytes / BYTES_PER_MS_MIN;
    this.receivedBytes += bytes;
    this.movedAt = Math.min(now, this.movedAt + worthMs * this.#link.transfers.size);
    if (now - this.respondedAt >= SLOW_MS) this.#link.clock.pause(this.respondedAt, worthMs);
  }
}
