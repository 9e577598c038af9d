// Needs the replica at CHORUS_URL that tests/Clients/test-clients starts.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Chorus, makeJob, RecordedEffects, RejectJob } from "../src/index.js";

const URL = process.env.CHORUS_URL;
const connect = (options, servers = URL) => new Chorus(servers, { onError() {}, timeoutMs: 300_000, ...options });
const chorus = connect();
const unique = () => `{js}/${crypto.randomUUID()}`;
const pathOf = (topic) => `${URL}/topic/${topic.replace("/", "~")}`;
const read = async (topic, route = "") => (await fetch(pathOf(topic) + route)).json();
const post = (topic, route, body) => fetch(pathOf(topic) + route, { method: "POST", body: JSON.stringify(body) });
const valuesOf = async (topic) => (await read(topic, "/messages")).messages.map((message) => message.value);

async function collect(messages, count = Infinity) {
  const all = [];
  for await (const message of messages) if (all.push(message) === count) break;
  return all;
}

/** A fetch that loses the first response to each write but a take. */
function lossyFetch() {
  const seen = new Set();
  return async (url, request) => {
    const response = await fetch(url, request);
    if (!request.body || seen.has(url + request.body)) return response;
    seen.add(url + request.body);
    throw new Error("lost");
  };
}

/** A fetch after whose releases a job comes again at once. */
function fetchWithoutDelays(url, request) {
  if (!url.endsWith("/release")) return fetch(url, request);
  return fetch(url, { ...request, body: JSON.stringify({ ...JSON.parse(request.body), delay: 0 }) });
}

/** A client that notes the bodies of its requests to a route. */
function spying(route, send = fetch) {
  const bodies = [];
  function spy(url, request) {
    if (url.includes(route)) bodies.push(JSON.parse(request.body));
    return send(url, request);
  }
  return { client: connect({ fetch: spy }), bodies };
}

/** Publishes some jobs, and works until all are finished. */
async function workOff(topic, jobs, handler, options = {}, client = chorus) {
  for (const job of jobs) await chorus.publish(topic, job);
  const stop = new AbortController();
  const working = client.work(topic, "c", handler, { ...options, signal: stop.signal });
  while ((await Promise.race([working, read(topic, "/consumer/c")])).lag !== 0) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  stop.abort();
  await working;
}

test("a client", { concurrency: true, timeout: 280_000 }, async (t) => {
  const cases = [];
  const it = (name, run) => cases.push(t.test(name, () => run(unique())));

  it("sets, lists in pages and deletes keys with any characters", async (name) => {
    const prefix = `${name} +&ü/../`;
    for (let first = 0; first < 1_100; first += 100) {
      await chorus.transaction((steps) => {
        for (let i = first; i < first + 100; i++) steps.delete(prefix + i).set(prefix + i, { i }, { ttl: "1h" });
      });
    }
    await chorus.delete(`${prefix}0`);
    assert.equal(await chorus.get(`${prefix}0`), null);
    assert.deepEqual((await chorus.get(`${prefix}7`)).json(), { i: 7 });
    assert.equal((await collect(chorus.list(prefix))).length, 1_099);
  });

  it("gets a key that is too long for a URL", async (name) => {
    const key = name + "ü".repeat(30_000);
    await chorus.set(key, "long");
    assert.equal((await chorus.get(key)).value, "long");
    await assert.rejects(collect(chorus.list(key)), { status: 414, message: /shorter keys/ });
  });

  it("writes once although responses are lost", async (name) => {
    const lossy = connect({ fetch: lossyFetch() });
    const order = (steps) => steps.ifAbsent(name).set(name, "new").publish(name, "a");
    await lossy.transaction(order);
    await lossy.publish(name, "b");
    await lossy.schedule(name, "c", { after: "1h" });
    await assert.rejects(chorus.transaction(order), { code: "condition_failed", maybeApplied: false });
    assert.deepEqual(await valuesOf(name), ["a", "b"]);
    assert.equal((await read(name)).timers, 1);
  });

  it("names the cure for mistakes with TLS at once", async (name) => {
    const cause = { code: "DEPTH_ZERO_SELF_SIGNED_CERT" };
    const untrusting = connect({ fetch: () => Promise.reject(new Error("failed", { cause })) });
    await assert.rejects(untrusting.set(name, 1), { message: /NODE_EXTRA_CA_CERTS/, maybeApplied: false });
    await assert.rejects(connect({ fetch: async () => new Response("", { status: 400 }) }).get(name), /use https/);
  });

  it("refuses the mistakes that would lose data", async (name) => {
    await assert.rejects(chorus.publish(name, "x", { after: "1h" }), /no option "after"/);
    await assert.rejects(chorus.schedule(name, "x", { after: 5_000 }), /unit/);
    await assert.rejects(chorus.schedule(name, "x", {}), /one of after/);
    await assert.rejects(chorus.schedule(name, "x", { cron: "0 9 * * *" }), /option name/);
    await assert.rejects(chorus.set(name, { total: Promise.resolve(1) }), /Promise/);
    await assert.rejects(chorus.publish(name, undefined), /undefined/);
    await assert.rejects(chorus.publish(name, new DataView(new ArrayBuffer(1))), /DataView/);
    await assert.rejects(collect(chorus.subscribe(name, { keys: [] })), /empty/);
    await assert.rejects(
      chorus.work(name, "c", () => {}, { tries: 0 }),
      { code: "bad_request" },
    );
    await assert.rejects(chorus.set(name, "ü".repeat(3 << 20)), { code: "too_large", maybeApplied: false });
    const kept = [];
    await chorus.transaction((steps) => kept.push(steps));
    assert.throws(() => kept[0].set(name, 1), /await all work/);
  });

  it("applies only the effects of the attempt that succeeds", async (name) => {
    async function handler(job, effects) {
      effects.publish(`${name}.out`, `${job.value} ${job.attempt}`);
      if (job.attempt > 1) return;
      if (job.value === "throws") throw new Error("no");
      await (job.value === "hangs" ? new Promise(() => {}) : once({ ...job }.signal, "abort"));
    }
    await workOff(name, ["throws", "hangs", "obeys"], handler, { timeoutMs: 200 }, connect({ fetch: lossyFetch() }));
    assert.deepEqual((await valuesOf(`${name}.out`)).sort(), ["hangs 2", "obeys 2", "throws 2"]);
  });

  it("keeps with a dead job where it has failed", async (name) => {
    function printLabel(job, effects) {
      if (job.value === "refused") return effects.publish("not a name", 1);
      throw job.value === "rejected" ? new RejectJob("bad") : new Error("x".repeat(5_000), { cause: "no ink" });
    }
    await workOff(name, ["rejected", "fails", "refused"], printLabel, { tries: 2 });
    const jobs = (await read(name, "/consumer/c/jobs")).jobs.sort((one, other) => one.offset - other.offset);
    assert.deepEqual(
      jobs.map((job) => job.attempt),
      [1, 2, 2],
    );
    assert.match(jobs[1].error, /caused by no ink\n +at printLabel/);
    assert.doesNotMatch(jobs[1].error, /node:/);
  });

  it("uses no attempt for a download that breaks, and lets the other jobs go on", async (name) => {
    const handled = [];
    async function cutOffFirstJob(url, request) {
      const response = await fetch(url, request);
      if (!url.includes("/take?")) return response;
      const text = await response.text();
      const isCutOff = text.includes("cut off") && handled.length < 2;
      return new Response(isCutOff ? text.slice(0, 50) : text, response);
    }
    const handler = (job) => handled.push(`${job.value} ${job.attempt}`);
    const options = { concurrency: 3, tries: 1, leaseMs: 600_000 };
    await workOff(name, ["cut off", "a", "b"], handler, options, connect({ fetch: cutOffFirstJob }));
    assert.deepEqual(handled.sort(), ["a 1", "b 1", "cut off 1"]);
  });

  it("retries a FIFO job until it succeeds, but not one that is not JSON", async (name) => {
    const handled = [];
    function book(job) {
      const amount = job.json();
      if (amount === 1 && job.attempt < 8) throw new Error("the bank is down");
      handled.push(amount);
    }
    await workOff(name, [1, "{", 2], book, { fifo: true }, connect({ fetch: fetchWithoutDelays }));
    const [dead] = (await read(name, "/consumer/c/jobs")).jobs;
    assert.deepEqual([handled, dead.offset, dead.attempt], [[1, 2], 1, 1]);
    assert.match(dead.error, /the job is not JSON/);
  });

  it("uses no attempt for a lost race", async (name) => {
    await chorus.set(name, 0);
    async function count(_, effects) {
      const entry = await chorus.get(name);
      effects.ifVersion(name, entry.version).set(name, entry.json() + 1);
    }
    await workOff(name, [1, 2, 3, 4, 5, 6], count, { concurrency: 6, tries: 1 });
    assert.equal((await chorus.get(name)).json(), 6);
  });

  it("learns from a renewal that its job is gone", async (name) => {
    let reason;
    async function handler(job, effects) {
      effects.set(name, "done");
      const aborted = once(job.signal, "abort").then(() => {
        reason = job.signal.reason;
      });
      await Promise.all([aborted, post(name, "/consumer/c/give-up", { offset: 0 })]);
    }
    // The worker renews often, but no pause of the machine lets its lease run out.
    const client = connect({ fetch: (url, request) => fetch(url.replace("lease=600ms", "lease=1h"), request) });
    await workOff(name, ["a"], handler, { leaseMs: 600, timeoutMs: 300_000 }, client);
    assert.match(reason.code, /settled|lease_lost/);
    assert.equal(await chorus.get(name), null);
  });

  it("keeps its other jobs when one is gone", async (name) => {
    const loss = new EventTarget();
    const lost = once(loss, "noticed");
    async function handler(job, effects) {
      effects.set(`${name}/${job.offset}`, job.attempt);
      if (job.offset === 1) return lost;
      job.signal.onabort = () => loss.dispatchEvent(new Event("noticed"));
      await Promise.all([lost, post(name, "/consumer/c/give-up", { offset: 0 })]);
    }
    const client = connect({ fetch: (url, request) => fetch(url.replace("lease=600ms", "lease=1h"), request) });
    await workOff(name, ["a", "b"], handler, { concurrency: 2, leaseMs: 600, timeoutMs: 300_000 }, client);
    assert.deepEqual([await chorus.get(`${name}/0`), (await chorus.get(`${name}/1`)).json()], [null, 1]);
  });

  it("runs one suspect at a time", async (name) => {
    for (const job of ["a", "b"]) await chorus.publish(name, job);
    for (let crash = 0; crash < 2; crash++) await post(name, "/consumer/c/take?limit=2&lease=0.1&wait=60", {});
    const events = [];
    async function handler(job) {
      events.push(`attempt ${job.attempt}`);
      await new Promise((resolve) => setTimeout(resolve, 500));
      events.push("end");
    }
    await workOff(name, [], handler, { concurrency: 2 });
    assert.deepEqual(events, ["attempt 3", "end", "attempt 3", "end"]);
  });

  it("finishes its running job when it is stopped, and begins no other", async (name) => {
    const stop = new AbortController();
    async function handler(job, effects) {
      stop.abort();
      await chorus.publish(name, "next");
      effects.publish(`${name}.out`, job.value);
    }
    const working = chorus.work(name, "c", handler, { signal: stop.signal, concurrency: 2 });
    await chorus.publish(name, "first");
    await working;
    assert.deepEqual(await valuesOf(`${name}.out`), ["first"]);
    assert.equal((await (await post(name, "/consumer/c/take?wait=30", {})).json()).messages[0].attempt, 1);
  });

  it("gives each message a cursor that leads to exactly the others", async (name) => {
    await chorus.createTopic(name, { partitions: 4 });
    await Promise.all(Array.from({ length: 50 }, (_, i) => chorus.publish(name, i, { key: `${i}` })));
    const messages = await collect(chorus.subscribe(name, { from: "start" }), 50);
    const sorted = (some) => some.map(({ value }) => value).sort();
    for (const [index, { cursor }] of messages.entries()) {
      assert.deepEqual(sorted(await chorus.read(name, { from: cursor }).toArray()), sorted(messages.slice(index + 1)));
    }
  });

  it("filters a subscription, and reports a gap and a deleted topic", async (name) => {
    for (const key of ["a", "b", "a"]) await chorus.publish(name, Uint8Array.of(255), { key, headers: { via: "web" } });
    const [first, last] = await collect(chorus.subscribe(name, { from: "start", keys: "a" }), 2);
    assert.deepEqual([last.offset, last.bytes(), last.headers], [2, Uint8Array.of(255), { via: "web" }]);
    await post(name, "/trim", { before: 2 });
    await assert.rejects(collect(chorus.subscribe(name, { from: first.cursor })), { code: "gap" });
    const gaps = [];
    await collect(chorus.subscribe(name, { from: first.cursor, onGap: (gap) => gaps.push(gap.problem.from) }), 1);
    assert.deepEqual(gaps, [1]);
    await fetch(pathOf(name), { method: "DELETE" });
    await assert.rejects(collect(chorus.subscribe(name, { from: last.cursor })), { code: "topic_gone" });
  });

  it("lists markers only on request, and repeats no call that has the same idempotency key", async (name) => {
    const keyOf = (call) => ({ idempotencyKey: `${name} ${call}` });
    for (let round = 0; round < 2; round++) {
      await chorus.delete(name, keyOf("delete"));
      await chorus.cancelTimer(name, "t", keyOf("cancel"));
      await chorus.set(name, 1, keyOf("set"));
      await chorus.schedule(name, 1, { after: "1h", name: "t", ...keyOf("schedule") });
    }
    assert.deepEqual([(await chorus.get(name)).json(), (await read(name)).timers], [1, 1]);
    assert.doesNotMatch((await collect(chorus.list(), 1))[0].key, /^_chorus/);
    assert.equal((await collect(chorus.list("_chorus/"), 1)).length, 1);
  });

  it("changes no number silently", async (name) => {
    const exact = ['\\" 9007199254740993', 0.1 + 0.2, 1e20, 6.02e23, Number.MIN_SAFE_INTEGER];
    await chorus.set(name, exact);
    assert.deepEqual((await chorus.get(name)).json(), exact);
    await chorus.set(name, '{"id": -9007199254740993}');
    await assert.rejects(async () => (await chorus.get(name)).json(), /would round/);
    for (const total of [NaN, Infinity, new Date("")]) await assert.rejects(chorus.set(name, { total }), /cannot hold/);
  });

  it("stops at a handler that returns a generator, and keeps its job", async (name) => {
    async function* generator() {}
    const handler = () => generator();
    await assert.rejects(workOff(name, ["a"], handler, { tries: 1 }), /generator/);
    assert.equal((await read(name, "/consumer/c")).lag, 1);
    await assert.rejects(chorus.transaction(generator), /generator/);
  });

  it("sends concurrent publishes together and once, but one with its own key alone", async (name) => {
    const { client, bodies } = spying("/messages", lossyFetch());
    const values = Array.from({ length: 200 }, (_, i) => `${i}`);
    const publish = (value) => client.publish(name, value, { idempotencyKey: value === "9" ? name : undefined });
    const places = await Promise.all(values.map(publish));
    const stored = await valuesOf(name);
    assert.deepEqual([stored.length, places.map(({ offset }) => stored[offset])], [200, values]);
    assert.deepEqual(new Set(bodies.map((body) => body.length)), new Set([1, 199]));
  });

  it("spreads each batch over another 16 partitions", async (name) => {
    await chorus.createTopic(name, { partitions: 64 });
    const used = new Set();
    for (const expected of [16, 32, 48, 64]) {
      const places = await Promise.all(Array.from({ length: 100 }, () => chorus.publish(name, 1)));
      for (const { partition } of places) used.add(partition);
      assert.equal(used.size, expected);
    }
  });

  it("fails only the bad messages of a batch", async (name) => {
    await chorus.createTopic(name, { partitions: 4, compact: true });
    const lossy = connect({ fetch: lossyFetch() });
    const options = [{ key: "a" }, { key: "b", headers: { n: {} } }, {}, { key: "c" }];
    const calls = options.map((one, i) => lossy.publish(name, i, one).catch((error) => error));
    const codes = (await Promise.all(calls)).map((outcome) => outcome.code);
    assert.deepEqual(codes, [undefined, "bad_request", "no_key", undefined]);
    assert.deepEqual((await valuesOf(name)).sort(), ["0", "3"]);
  });

  it("tells each caller the truth when only some partitions take their part of a batch", async (name) => {
    await chorus.createTopic(name, { partitions: 2, compact: true });
    // The second partition refuses its message, as a full one would.
    const steer = ({ key, value }) => (value === "refused" ? { value, partition: 1 } : { key, value, partition: 0 });
    const steering = (url, request) =>
      fetch(url, { ...request, body: JSON.stringify(JSON.parse(request.body).map(steer)) });
    const client = connect({ fetch: steering });
    const [refused, stored] = await Promise.allSettled(
      ["refused", "a"].map((key) => client.publish(name, key, { key })),
    );
    assert.deepEqual([refused.reason.maybeApplied, stored.value], [false, { partition: 0, offset: 0 }]);
    assert.deepEqual(await valuesOf(name), ["a"]);
  });

  it("sends no message again that a refused batch may have stored", async (name) => {
    const full = (fields) => Response.json({ code: "topic_full", ...fields }, { status: 507 });
    for (const responses of [[full({ partial: true })], [new Response("", { status: 504 }), full()]]) {
      const { client, bodies } = spying("/messages", async () => responses.shift());
      const calls = [1, 2].map((value) => client.publish(name, value, { key: "k" }));
      await Promise.all(calls.map((call) => assert.rejects(call, { code: "topic_full", maybeApplied: true })));
      assert.ok(bodies.every((body) => body.length === 2));
    }
  });

  it("acknowledges jobs together, unless they share a key or one is refused", async (name) => {
    const { client, bodies } = spying("/ack");
    function handler(job, effects) {
      effects.ifAbsent(name + job.value).set(name + job.value, 1);
      effects.publish(job.value === "bad" ? "not a name" : `${name}.out`, job.value);
    }
    await workOff(name, ["a", "b", "b", "c", "bad"], handler, { concurrency: 5, tries: 1 }, client);
    assert.deepEqual([bodies[0].receipts.length, bodies[1].receipts.length], [2, 3]);
    assert.deepEqual((await valuesOf(`${name}.out`)).sort(), ["a", "b", "c"]);
  });

  it("lists from a start up to a limit, and warns once of an unknown option", async (name) => {
    const warn = t.mock.method(console, "warn", () => {});
    for (const key of "abcd") await chorus.set(name + key, key);
    for (let round = 0; round < 2; round++) {
      const entries = await collect(chorus.list(name, { after: `${name}a`, limit: 2, reverse: true }));
      assert.equal(entries.map((entry) => entry.value).join(""), "bc");
    }
    assert.equal(warn.mock.callCount(), 1);
  });

  it("creates a topic with its retention, and takes Headers and a Date", async (name) => {
    await chorus.createTopic(name, { age: "1h30m", limitBytes: 0 });
    const topic = await read(name);
    assert.deepEqual([topic.age_ms, topic.limit_bytes], [5_400_000, 0]);
    for (const age of [5, "1month", "0s"]) await assert.rejects(chorus.createTopic(name, { age }), /unit/);
    await chorus.publish(name, 1, { headers: new Headers({ via: "web" }) });
    const [message] = await collect(chorus.subscribe(name, { from: new Date(Date.now() - 600_000) }), 1);
    assert.deepEqual(message.headers, { via: "web" });
  });

  it("tells a repeated transaction, but not its own retry", async (name) => {
    const write = async (client, options) =>
      (await client.transaction((steps) => steps.set(name, 1), options)).duplicate;
    assert.equal(await write(connect({ fetch: lossyFetch() })), false);
    for (const isRepeat of [false, true]) assert.equal(await write(chorus, { idempotencyKey: name }), isRepeat);
  });

  it("watches keys from a cursor, and reports a reset", async (name) => {
    const [first] = await collect(chorus.watch(name, { onConnect: () => chorus.set(name, "a") }), 1);
    await chorus.delete(name);
    const [second] = await collect(chorus.watch(name, { from: first.cursor }), 1);
    assert.deepEqual([first.type, first.value, second.type, second.key], ["set", "a", "delete", name]);
    const from = first.cursor.replace(/[^/]+/, crypto.randomUUID());
    await assert.rejects(collect(chorus.watch(name, { from })), { code: "reset" });
    assert.equal((await collect(chorus.watch(name, { from, onReset() {} }), 1))[0].value, "a");
  });

  it("ends a call at its signal, and a waiting subscription at return", async (name) => {
    const hung = connect({ fetch: (_, { signal }) => once(signal, "abort").then(() => Promise.reject(signal.reason)) });
    await assert.rejects(hung.get(name, { signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    await assert.rejects(hung.publish(name, 1, { signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    await chorus.createTopic(name);
    const messages = chorus.subscribe(name, { onConnect: () => setImmediate(() => messages.return()) });
    assert.equal((await messages.next()).done, true);
  });

  await Promise.all(cases);
});

test("a fetch that ignores its signal does not block its lane", async () => {
  const { client, bodies } = spying("/messages", () => new Promise(() => {}));
  for (const count of [1, 2]) {
    await assert.rejects(client.publish("t", count, { signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
    assert.equal(bodies.length, count);
  }
});

test("a subscription outlasts bad tickets and the wrong server, and reads any line ends", async () => {
  const bytes = new TextEncoder().encode('id:1\r\ndata:{"value":\r\ndata:"ü"}\r\r');
  const responses = [
    Response.json({ code: "unauthorized" }, { status: 401 }),
    Response.json({ code: "other_source" }, { status: 409 }),
    new Response(ReadableStream.from([...bytes].map((byte) => Uint8Array.of(byte)))),
  ];
  const urls = new Set();
  const scripted = async (url) => (url.endsWith("/readyz") ? new Response() : urls.add(url) && responses.shift());
  const client = connect({ fetch: scripted }, `${URL}/a,${URL}/b`);
  const tickets = ["Bad Gateway", "Error", "a.b.c", "a.b.c"];
  const [message] = await collect(client.subscribe("t", { ticket: () => tickets.shift() }), 1);
  assert.deepEqual([message.value, message.cursor, tickets, urls.size], ["ü", "1", [], 2]);
});

test("a page can name its proxy by a path, and learns of a login page there", async (t) => {
  globalThis.location = { href: `${URL}/app/` };
  t.after(() => delete globalThis.location);
  const responses = [
    new Response("<html>", { headers: { "Content-Type": "text/html" } }),
    Response.json({ code: "topic_gone" }, { status: 410 }),
  ];
  const errors = [];
  const client = connect({ fetch: async () => responses.shift(), onError: (error) => errors.push(error) }, "/chorus");
  // The page may be a notice of maintenance, so the subscription goes on.
  await assert.rejects(client.subscribe("t").next(), { code: "topic_gone" });
  assert.equal(errors[0].code, "not_a_stream");
  assert.match(errors[0].message, /\d\/chorus responds with text\/html/);
});

test("a watch repeats no half of a transaction, and resumes no half of a reset", async () => {
  const [a, b] = ["a", "b"].map((key) => `event: set\ndata: {"key":"${key}"}\n\n`);
  const streams = [`id: log/1/0\n\n${a}`, `${a}id: 2\n${b}event: reset\ndata: {}\n\n${a}`, b];
  const starts = [];
  const scripted = async (url) => starts.push(url.split("from=")[1].slice(0, 3)) && new Response(streams.shift());
  const changes = await collect(connect({ fetch: scripted }).watch("", { onReset() {} }), 4);
  assert.deepEqual([changes.map((change) => change.key).join(""), starts], ["abab", ["", "log", "fff"]]);
});

test("a subscription closes its stream although fetch has forgotten the signal", async () => {
  let cancels = 0;
  const body = new ReadableStream({
    start: (stream) => stream.enqueue(new TextEncoder().encode('id: 1\ndata: {"value":"a"}\n\n')),
    cancel: () => cancels++,
  });
  await collect(connect({ fetch: async () => new Response(body) }).subscribe("t"), 1);
  assert.equal(cancels, 1);
});

test("the subscribers of all servers are united, and a server that fails is named", async () => {
  const lists = { a: ["7", "9"], b: ["7", "10"] };
  async function scripted(url) {
    const subscribers = lists[url.split("/")[3]];
    return subscribers ? Response.json({ subscribers }) : new Response("", { status: 503 });
  }
  const ask = (...names) => connect({ fetch: scripted }, `${names.map((name) => `${URL}/${name}`)}`).subscribers("t");
  assert.deepEqual(await ask("a", "down", "b"), { names: ["10", "7", "9"], unanswered: [`${URL}/down`] });
  await assert.rejects(ask("down"), { status: 503 });
});

test("effects can be recorded", () => {
  const job = makeJob({ id: 7 }, { headers: { via: "web" }, attempt: 2 });
  const effects = new RecordedEffects().set("a", job.json()).delete("b").ifAbsent("a").cancelTimer("later", "x");
  effects.publish("now", job.attempt).schedule("later", job.headers.via, { after: "1d" });
  const { written, deleted, conditions, cancelled, published, scheduled } = effects;
  assert.deepEqual([written.a.json(), deleted, conditions], [{ id: 7 }, ["b"], [{ key: "a", exists: false }]]);
  assert.deepEqual(
    [published.length, published[0].value, scheduled[0].value, cancelled[0].timer],
    [1, "2", "web", "x"],
  );
});

test("a subscription resumes with a fresh ticket after half an event, an expiry and silence", async (t) => {
  const streams = [
    'event: position\nid: 1\ndata: {}\n\n:\n\nid: 2\ndata: {"value":"a"}\n',
    'id: 2\ndata: {"value":"a"}\n\nevent: expired\ndata: {"code":"ticket_expired","status":401}\n\n',
    null,
    'event: gone\ndata: {"code":"other_source","status":409}\n\n',
  ];
  const requests = [];
  async function scripted(url, { headers, signal }) {
    requests.push(`${url.split("from=")[1]} ${headers.Authorization}`);
    const silence = { start: (stream) => signal.addEventListener("abort", () => stream.error(signal.reason)) };
    return new Response(streams.shift() ?? new ReadableStream(silence));
  }
  const realTimeout = setTimeout;
  t.mock.method(globalThis, "setTimeout", (run, ms, ...rest) => realTimeout(run, ms === 45_000 ? 50 : ms, ...rest));
  const messages = connect({ fetch: scripted }).subscribe("t", { ticket: () => `t${requests.length}` });

  assert.equal((await messages.next()).value.value, "a");
  await assert.rejects(messages.next(), { code: "other_source" });
  assert.deepEqual(requests, ["end Bearer t0", "1 Bearer t1", "2 Bearer t2", "2 Bearer t3"]);
});

function shortenTimers(t, isShortened) {
  const realTimeout = setTimeout;
  t.mock.method(globalThis, "setTimeout", (run, ms, ...rest) => realTimeout(run, isShortened(ms) ? 1 : ms, ...rest));
}

test("a ticket that hangs is asked for again, and does not hold up the signal", { timeout: 30_000 }, async (t) => {
  const stop = new AbortController();
  let calls = 0;
  shortenTimers(t, () => calls === 1);
  function ticket() {
    if (++calls === 2) setImmediate(() => stop.abort());
    return new Promise(() => {});
  }
  assert.deepEqual([await collect(chorus.subscribe("t", { ticket, signal: stop.signal })), calls], [[], 2]);
});

/** Works on one job, whose condition changes with each call, at a server that responds to actions as given. */
async function workScripted(responses, options) {
  const seen = { calls: 0 };
  const stop = new AbortController();
  async function scripted(url, { body }) {
    const action = url.split("?")[0].split("/").pop();
    if (action === "release") seen.refund = JSON.parse(body).refund;
    if (action === "take" && seen.calls > 0) stop.abort();
    const json = (await responses[action]?.()) ?? { messages: seen.calls > 0 ? [] : [{ offset: 7 }] };
    return Response.json(json, { status: json.status });
  }
  const handler = (_, effects) => effects.ifVersion("k", ++seen.calls);
  try {
    await connect({ fetch: scripted }).work("t", "c", handler, { ...options, signal: stop.signal });
  } catch (error) {
    seen.error = error.message;
  }
  return seen;
}

const CONFLICT = { status: 412, code: "condition_failed" };

test("endless conflicts fail the attempt", { timeout: 120_000 }, async (t) => {
  shortenTimers(t, (ms) => ms <= 2_000);
  assert.deepEqual(await workScripted({ ack: () => CONFLICT }), { calls: 20, refund: false });
});

test("a handler is not called again once its lease is lost", async () => {
  const renewals = new EventTarget();
  const ack = () => once(renewals, "refused").then(() => CONFLICT);
  function extend() {
    setImmediate(() => renewals.dispatchEvent(new Event("refused")));
    return { status: 409, code: "lease_lost" };
  }
  assert.deepEqual(await workScripted({ ack, extend }, { leaseMs: 30 }), { calls: 1 });
});

test("effects that the token does not allow stop the worker, and cost no attempt", async () => {
  const { error, refund } = await workScripted({
    ack: () => ({ status: 403, code: "forbidden", detail: "may only consume" }),
  });
  assert.match(error, /worker stops.*job 7.*may only consume/);
  assert.equal(refund, true);
});

test("a refused connection is not maybe applied, unless the runtime may have sent the request before", async () => {
  const inBun = Object.assign(new TypeError("Unable to connect"), { code: "ECONNREFUSED", syscall: "connect" });
  // Deno also says this after it has silently repeated a request whose connection has broken.
  const inDeno = new TypeError("fetch failed", { cause: new Error("client error (Connect): Connection refused") });
  for (const error of [inBun, inDeno]) {
    const client = new Chorus("http://server.invalid", { timeoutMs: 1_000, fetch: () => Promise.reject(error) });
    await assert.rejects(client.set("k", 1), { code: "unreachable", maybeApplied: error === inDeno });
  }
});
