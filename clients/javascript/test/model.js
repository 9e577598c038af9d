// A cluster, a network and a clock in memory. model.test.js compares the cluster with a real replica.

import { Chorus } from "../src/index.js";
import { Heap } from "./heap.js";
import { Link } from "./link.js";

// What HTTP adds to each request and response.
const HEADER_BYTES = 200;

// The clock omits an upload's time only once a probe is answered, and then also for calls that have begun meanwhile.
// This is two intervals of probing and polling.
const PROBE_LAG_MS = 2_500;

// A server responds to a batch without a shard that stays silent for this long after the others.
const SHARD_PATIENCE_MS = 250;
const SILENT_SHARD = { status: 504, code: "outcome_unknown" };

export function seededRandom(seed) {
  let state = Math.imul(seed + 1, 0x9e3779b1) | 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}

/** One topic and the table of its producers, and keys. */
export class ModelCluster {
  partitions = [[], [], [], []];
  full = new Set();
  table = new Map();
  hashes = new Map();
  /** For each value, when it was stored, and how often the table had been emptied by then. */
  copies = new Map();
  entries = new Map();
  /** The version that each transaction has got, by its key and its bytes. */
  markers = new Map();
  /** For each value of a key, the versions with which it was written. */
  versions = new Map();
  #epoch = 0;
  #stored = 0;

  constructor(random) {
    this.random = random;
  }

  forget() {
    this.table.clear();
    this.#epoch++;
  }

  /** With `growsMidway`, the topic gets another partition after the first part of the request. */
  publish({ lane, number, key, messages }, growsMidway = false) {
    const isBad = messages.some((message) => message.headers?.bad);
    if (isBad) return { status: 400, code: "bad_request" };
    const producer = lane ?? key;
    const sequence = lane ? number * 2 ** 32 + this.#hash(key) : 1;
    const parts = new Map();
    messages.forEach((message, index) => {
      const turn = lane && !message.key ? number + index : 0;
      const partition = (this.#hash(message.key ?? producer) + turn) % this.partitions.length;
      if (!parts.has(partition)) parts.set(partition, []);
      parts.get(partition).push(index);
    });
    const places = messages.map(() => null);
    let refusal;
    for (const [partition, indexes] of parts) {
      if (growsMidway && indexes[0] > 0) {
        refusal = { status: 404, code: "no_topic" };
        break;
      }
      const values = indexes.map((index) => messages[index].value);
      const first = this.#apply(partition, producer, sequence, values);
      if (first === "full") refusal = { status: 507, code: "topic_full" };
      else if (first === undefined) refusal ??= { status: 409, code: "overtaken" };
      else for (const [i, index] of indexes.entries()) places[index] = { partition, offset: first + i };
    }
    if (growsMidway) {
      this.partitions.push([]);
      this.forget();
    }
    if (!refusal) return places;
    return parts.size > 1 || refusal.code === "overtaken" ? { ...refusal, partial: true, places } : refusal;
  }

  transact(key, transaction) {
    const marker = key + JSON.stringify(transaction);
    if (this.markers.has(marker)) return { duplicate: true, version: this.markers.get(marker) };
    if (transaction.if?.some(({ key, exists }) => this.entries.has(key) !== exists)) {
      return { status: 412, code: "condition_failed" };
    }
    const version = this.markers.size + 1;
    this.markers.set(marker, version);
    for (const [key, value] of Object.entries(transaction.set ?? {})) {
      this.entries.set(key, { key, value, version });
      this.versions.set(value, [...(this.versions.get(value) ?? []), version]);
    }
    for (const key of transaction.delete ?? []) this.entries.delete(key);
    return { duplicate: false, version };
  }

  read(key) {
    return this.entries.get(key) ?? null;
  }

  #apply(partition, producer, sequence, values) {
    const entry = `${partition} ${producer}`;
    const known = this.table.get(entry) ?? [];
    if (sequence <= known.at(-1)?.sequence) return known.find((one) => one.sequence === sequence)?.offset;
    if (this.full.has(partition)) return "full";
    const offset = this.partitions[partition].push(...values) - values.length;
    this.table.set(entry, [...known.slice(-4), { sequence, offset }]);
    for (const value of values) {
      this.copies.set(value, [...(this.copies.get(value) ?? []), { order: this.#stored++, epoch: this.#epoch }]);
    }
    return offset;
  }

  #hash(name) {
    if (!this.hashes.has(name)) this.hashes.set(name, Math.floor(this.random() * 2 ** 32));
    return this.hashes.get(name);
  }
}

const CONNECT_ERRORS = [
  { code: "ECONNREFUSED", syscall: "connect" },
  { code: "ENETUNREACH", syscall: "connect" },
  { code: "EAI_AGAIN", syscall: "getaddrinfo" },
  { code: "UND_ERR_CONNECT_TIMEOUT" },
];

const withoutNulls = (fields) => Object.entries(fields).filter(([, value]) => value !== null);

/** The keys of a read, or the transactions of a request. */
function callsIn(path, query, headers, body) {
  if (path === "/keys") return body ? JSON.parse(body) : query.getAll("key");
  if (path !== "/txn") return undefined;
  const json = JSON.parse(body);
  return query.has("each") ? json : [{ idempotency_key: headers["Idempotency-Key"], transaction: json }];
}

export const connect = ({ servers, fetch }, options) =>
  new Chorus(`${servers.map(({ url }) => url)}`, { fetch, ...options });

export const times = (length, make) => Array.from({ length }, (_, i) => make(i));

/** Runs a function for each seed. CHORUS_SEEDS sets their number, and CHORUS_FIRST_SEED the first. */
export async function forSeeds(usualCount, run) {
  const first = Number(process.env.CHORUS_FIRST_SEED ?? 0);
  for (let seed = first; seed < first + Number(process.env.CHORUS_SEEDS ?? usualCount); seed++) {
    try {
      await run(seed);
    } catch (cause) {
      throw new Error(`seed ${seed}: ${cause.message}`, { cause });
    }
  }
}

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Three servers before a cluster. The faults are probabilities for each request. */
export class World {
  /** The client's monotonic clock, which stands still while its machine sleeps. */
  now = 0;
  sleptMs = 0;
  /** By how much its wall clock has been set ahead. */
  steppedMs = 0;
  uplink = new Link();
  downlink = new Link();
  faults = {};
  latencyMs = 20;
  requests = [];
  /** When the client last got a clear response. That to a probe counts, because it lets an upload go on. */
  answeredAt = 0;
  /** Responses in place of the usual ones, by the last part of the path. */
  routes = {};
  /** Matches the address or body of the requests for a shard without a leader. */
  leaderless;
  /** If set, the status of /readyz although there is no leader, as with one dead shard or behind a proxy. */
  readyStatus;
  /** What becomes of a request without a leader after ten seconds: "refused", "reset" or "hung". */
  leaderlessFate = "refused";
  #timers = new Heap();

  constructor(seed, serverCount = 3) {
    this.random = seededRandom(seed);
    this.cluster = new ModelCluster(this.random);
    this.servers = times(serverCount, (i) => ({ url: `http://s${i}.invalid`, state: "up", open: 0, openMax: 0 }));
  }

  set bytesPerSecond(rate) {
    this.uplink.bytesPerSecond = rate;
    this.downlink.bytesPerSecond = rate;
  }

  chance(probability = 0) {
    return this.random() < probability;
  }

  pick(choices) {
    return choices[Math.floor(this.random() * choices.length)];
  }

  /** Runs a scenario in simulated time, until no timer is left. */
  async run(scenario) {
    const setTimer = (callback, ms) => {
      const timer = { order: this.now + Math.max(1, ms), callback };
      this.#timers.push(timer);
      return timer;
    };
    const fakes = [
      [globalThis, "setTimeout", setTimer],
      [globalThis, "clearTimeout", (timer) => Object.assign(timer ?? {}, { callback: undefined })],
      [Date, "now", () => this.now + this.sleptMs + this.steppedMs],
      [performance, "now", () => this.now],
      [Math, "random", this.random],
    ];
    const originals = fakes.map(([owner, name]) => [owner, name, owner[name]]);
    for (const [owner, name, fake] of fakes) owner[name] = fake;
    try {
      const result = scenario();
      result.catch(() => {});
      do await new Promise(setImmediate);
      while (this.#fireTimer() && this.now < 7_200_000);
      await Promise.race([result, Promise.reject(new Error("the scenario never ends"))]);
    } finally {
      for (const [owner, name, original] of originals) owner[name] = original;
    }
  }

  fetch = async (address, { body, headers = {}, signal }) => {
    const { origin, pathname, searchParams } = new URL(address);
    const server = this.servers.find(({ url }) => url === origin);
    const calls = callsIn(pathname, searchParams, headers, body);
    const request = {
      server,
      at: this.now,
      trueTime: this.now + this.sleptMs,
      order: this.requests.length,
      query: searchParams,
      headers,
      signal,
      bytes: HEADER_BYTES + Buffer.byteLength(body ?? ""),
      isLeaderless: calls?.every(this.#isLeaderless) ?? this.#isLeaderless(decodeURIComponent(address) + body),
      calls,
      route: pathname.split("/").at(-1),
      lane: searchParams.get("lane"),
      number: Number(searchParams.get("number")),
      key: headers["Idempotency-Key"],
      messages: searchParams.has("batch") ? JSON.parse(body) : undefined,
      receipts: /extend$|ack$/.test(pathname) ? JSON.parse(body).receipts : [],
      releasedTake: pathname.endsWith("/release") ? JSON.parse(body).take : undefined,
    };
    // Scenarios find the server in use by the first request, so the survey before that is not among them.
    if (request.route !== "readyz" || this.requests.length > 0) this.requests.push(request);
    server.openMax = Math.max(server.openMax, ++server.open);
    try {
      const json = await new Promise((resolve, reject) => {
        signal.onabort = () => reject(signal.reason);
        this.#exchange(request).then(resolve, reject);
      });
      if (json instanceof Response) return json;
      if (request.route !== "slots" && server.state !== "trickling") {
        this.answeredAt = Math.max(this.answeredAt, this.now + (request.route === "readyz" ? PROBE_LAG_MS : 0));
      }
      if (request.route === "readyz") {
        const status = this.readyStatus ?? (this.leaderless ? 503 : 200);
        return new Response("", { status, headers: { "X-Chorus-Cluster": "model" } });
      }
      const fields = {
        "Content-Type": "application/json",
        "X-Chorus-Receipt": request.receipt ?? null,
        "X-Chorus-Take": request.take ?? null,
      };
      const link = server.state === "trickling" ? Object.assign(new Link(), { bytesPerSecond: 10 }) : this.downlink;
      if (link.bytesPerSecond < Infinity) {
        const text = JSON.stringify(json).padEnd(server.state === "trickling" ? 1_000 : 0);
        return new Response(link.bodyOf(text, signal), { status: json.status, headers: withoutNulls(fields) });
      }
      return {
        ok: !json.status,
        status: json.status ?? 200,
        headers: { get: (name) => fields[name] ?? null },
        json: () => json,
      };
    } finally {
      server.open--;
    }
  };

  async #exchange(request) {
    const { server, messages } = request;
    const apply = () => {
      if (request.calls) return this.#serveCalls(request);
      if (!messages) return this.routes[request.route]?.(request) ?? [];
      return this.cluster.publish(request, this.chance(this.faults.growth));
    };
    await sleep(this.latencyMs * (0.5 + this.random()));
    if (server.state === "down") throw new Error("failed", { cause: this.pick(CONNECT_ERRORS) });
    request.hasConnected = true;
    if (this.uplink.bytesPerSecond < Infinity) await this.uplink.cross(request.bytes, request.signal);
    if (server.state === "hung" || this.chance(this.faults.lateCopy)) {
      setTimeout(apply, this.pick([50, 500, 40_000]) * this.random());
      return server.state === "hung" ? new Promise(() => {}) : Promise.reject(new Error("reset"));
    }
    if (request.isLeaderless) {
      await sleep(10_000);
      if (this.leaderlessFate === "reset") throw new Error("reset");
      return this.leaderlessFate === "hung" ? new Promise(() => {}) : { status: 503, code: "no_leader" };
    }
    if (request.lane && this.chance(this.faults.clone)) {
      const key = `clone ${this.now}`;
      const number = request.number + this.pick([0, 0, 3]);
      this.cluster.publish({ ...request, number, key, messages: [{ value: `${key} a` }, { value: `${key} b` }] });
    }
    if (this.chance(this.faults.eviction)) this.cluster.forget();
    const json = await apply();
    if (this.downlink.bytesPerSecond < Infinity) await this.downlink.cross(HEADER_BYTES, request.signal);
    if (this.chance(this.faults.lostResponse)) throw new Error("reset");
    return json;
  }

  #isLeaderless = (call) => Boolean(this.leaderless?.test(JSON.stringify(call)));

  /** A route stands for the response to each call. */
  async #serveCalls(request) {
    const { calls, route, query } = request;
    const isRead = route === "keys";
    const isShared = query.has("each");
    if (isShared && !isRead && this.chance(this.faults.oldServer)) return { status: 400, code: "bad_request" };
    const serve = (call) =>
      isRead ? this.cluster.read(call) : this.cluster.transact(call.idempotency_key, call.transaction);
    if (this.routes[route]) {
      const json = await this.routes[route](request);
      if (json instanceof Response || json.status) return json;
      for (const call of calls) serve(call);
      return isShared ? calls.map(() => (isRead ? json[0] : json)) : json;
    }
    if (!isShared) return isRead ? calls.map(serve) : serve(calls[0]);
    const results = calls.map((call) => {
      if (this.#isLeaderless(call)) return SILENT_SHARD;
      if (isRead && this.chance(this.faults.largeValues)) return { status: 413, code: "too_large" };
      if (!this.chance(this.faults.slowShard)) return serve(call);
      setTimeout(() => serve(call), this.pick([1, 500, 40_000]));
      return SILENT_SHARD;
    });
    if (results.includes(SILENT_SHARD)) await sleep(SHARD_PATIENCE_MS);
    return results;
  }

  #fireTimer() {
    let timer = this.#timers.pop();
    while (timer && !timer.callback) timer = this.#timers.pop();
    if (!timer) return false;
    this.now = Math.max(this.now, timer.order);
    timer.callback();
    return true;
  }
}
