// The parts of the model that have a size and a speed: a link, and a work queue whose jobs cross it.

const TICK_MS = 100;

/** One direction of a link. Its transfers have equal shares, as those of TCP roughly do. */
export class Link {
  bytesPerSecond = Infinity;
  carriedBytes = 0;
  #transfers = new Set();
  #isTicking = false;

  /** After an outage, each connection goes on only when TCP next repeats a packet. */
  interrupt(firstMs, otherMs) {
    [...this.#transfers].forEach((transfer, index) => {
      this.#transfers.delete(transfer);
      setTimeout(() => this.carry(transfer.left, transfer.signal, transfer.onPiece), index > 0 ? otherMs : firstMs);
    });
  }

  /** Calls `onPiece` with the number of bytes that have arrived, and with whether they were the last. */
  carry(bytes, signal, onPiece) {
    if (this.bytesPerSecond === Infinity) return onPiece(bytes, true);
    this.#transfers.add({ left: bytes, signal, onPiece });
    if (!this.#isTicking) setTimeout(() => this.#tick(), TICK_MS);
    this.#isTicking = true;
  }

  cross(bytes, signal) {
    return new Promise((resolve) => this.carry(bytes, signal, (_, isLast) => isLast && resolve()));
  }

  #tick() {
    for (const transfer of this.#transfers) if (transfer.signal.aborted) this.#transfers.delete(transfer);
    let budget = (this.bytesPerSecond * TICK_MS) / 1_000;
    const shortestFirst = [...this.#transfers].sort((one, other) => one.left - other.left);
    shortestFirst.forEach((transfer, index) => {
      const bytes = Math.min(transfer.left, Math.ceil(budget / (shortestFirst.length - index)));
      budget -= bytes;
      this.carriedBytes += bytes;
      transfer.left -= bytes;
      if (transfer.left === 0) this.#transfers.delete(transfer);
      transfer.onPiece(bytes, transfer.left === 0);
    });
    this.#isTicking = this.#transfers.size > 0;
    if (this.#isTicking) setTimeout(() => this.#tick(), TICK_MS);
  }

  /** A response's body, as a stream. */
  bodyOf(text, signal) {
    const bytes = new TextEncoder().encode(text);
    let sent = 0;
    return new ReadableStream({
      start: (stream) =>
        this.carry(bytes.length, signal, (count, isLast) => {
          if (count > 0) stream.enqueue(bytes.subarray(sent, sent + count));
          sent += count;
          if (isLast) stream.close();
        }),
    });
  }
}

/** A take counts an attempt. A job whose lease has lapsed is lost to its worker, as if another had asked for it. */
export class ModelQueue {
  lapses = 0;

  constructor(world, sizes) {
    this.world = world;
    this.jobs = sizes.map((bytes, offset) => ({ offset, bytes, attempt: 0, leasedUntil: -1, isDone: false }));
    world.routes.take = (request) => this.#take(request);
    world.routes.release = ({ releasedTake }) => this.#refund(releasedTake.split(","));
    world.routes.extend = ({ receipts }) => this.#settle(receipts, (job) => this.#lease(job));
    world.routes.ack = ({ receipts }) => this.#settle(receipts, (job) => Object.assign(job, { isDone: true }));
  }

  get isDone() {
    return this.jobs.every((job) => job.isDone);
  }

  async #take(request) {
    const { query, headers } = request;
    this.leaseMs = Number.parseInt(query.get("lease"), 10);
    let bytesLeft = Number(headers["X-Chorus-Bytes-Max"] || 4 << 20);
    const messages = [];
    for (const job of this.jobs) {
      if (job.isDone || job.leasedUntil >= this.world.now) continue;
      if (messages.length === Number(query.get("limit")) || (messages.length > 0 && job.bytes > bytesLeft)) break;
      if (job.attempt++ > 0) this.lapses++;
      this.#lease(job);
      bytesLeft -= job.bytes;
      const { offset, attempt } = job;
      messages.push({ offset, attempt, value: "".padEnd(job.bytes), receipt: `${offset} ${attempt}` });
    }
    if (messages.length === 0) await new Promise((resolve) => setTimeout(resolve, 2_000));
    if (bytesLeft < 0) request.receipt = messages[0].receipt;
    if (messages.length > 0) request.take = messages.map(({ receipt }) => receipt).join();
    return { messages };
  }

  #refund(receipts) {
    const held = this.jobs.filter((job) => receipts.includes(`${job.offset} ${job.attempt}`));
    for (const job of held) Object.assign(job, { attempt: job.attempt - 1, leasedUntil: this.world.now + 1_000 });
    return { released: held.length };
  }

  #lease(job) {
    job.leasedUntil = this.world.now + this.leaseMs;
  }

  #settle(receipts, apply) {
    const outcomes = receipts.map((receipt) => {
      const [offset, attempt] = receipt.split(" ").map(Number);
      const job = this.jobs[offset];
      if (job.isDone) return "ok";
      if (job.attempt !== attempt || job.leasedUntil < this.world.now) return "lease_lost";
      apply(job);
      return "ok";
    });
    return outcomes.includes("lease_lost") ? { status: 409, code: "lease_lost", outcomes } : { outcomes };
  }
}
