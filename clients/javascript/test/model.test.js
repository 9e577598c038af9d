// How the client sends, under seeded faults in simulated time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, forSeeds, ModelCluster, seededRandom, sleep, times, World } from "./model.js";

const TIMEOUT_MS = 30_000;
const BUSY_MS = 2_000;

// No sound call may fail because of the first ones.
const MILD = { lostResponse: 0.15, lateCopy: 0.1, eviction: 0.03, cancel: 0.1, busy: 0.1, bad: 0.01, step: 0.3 };
const HARSH = { growth: 0.03, clone: 0.1, full: 0.3, outage: 0.4 };

function startCall(world, client, number) {
  const call = {
    start: world.now,
    isBad: world.chance(world.faults.bad),
    key: world.pick([undefined, "a", "b", `k${number}`]),
  };
  const stop = world.chance(world.faults.cancel) ? new AbortController() : undefined;
  if (stop) setTimeout(() => stop.abort("cancelled"), world.pick([1, 30, 5_000]));
  if (world.chance(0.9)) call.value = `${number}`.padEnd(world.chance(0.03) ? 70_000 : 0);
  const options = { key: call.key, headers: call.isBad ? { bad: {} } : {}, signal: stop?.signal };
  const write = call.value ? client.publish("t", call.value, options) : client.set("k", 1, { signal: stop?.signal });
  const end = (outcome) =>
    Object.assign(call, outcome, { stalledMs: world.now - Math.max(call.start, world.answeredAt) });
  write.then(
    (place) => end({ place }),
    (error) => end({ error }),
  );
  return call;
}

async function runSchedule(world, calls) {
  const { faults, cluster } = world;
  const client = connect(world);
  const flushes = [];
  for (let round = 0; round < 12; round++) {
    for (const server of world.servers)
      server.state = world.chance(faults.outage) ? world.pick(["hung", "down"]) : "up";
    cluster.full = new Set(world.chance(faults.full) ? [world.pick([0, 1, 2, 3])] : []);
    times(world.pick([1, 1, 5, 20, 150]), () => calls.push(startCall(world, client, calls.length)));
    if (world.chance(faults.busy)) world.now += BUSY_MS;
    // Even all steps together leave a write young enough to be repeated.
    if (world.chance(faults.step)) world.steppedMs += world.pick([-3_600_000, world.steppedMs === 0 ? 120_000 : 0]);
    const earlier = [...calls];
    flushes.push(client[world.pick(["flush", "close"])]().then(() => earlier.every((call) => "stalledMs" in call)));
    await sleep(world.pick([1, 10, 100, 4_000, 35_000]));
  }
  assert.ok((await Promise.all(flushes)).every(Boolean), "no earlier write outlives a flush");
}

function checkOutcomes({ cluster, servers, faults, requests, latencyMs }, calls, mayFail) {
  const valuesIn = (some) => new Set(some.flatMap(({ messages }) => messages?.map(({ value }) => value) ?? []));
  const batched = valuesIn(requests.filter((request) => request.hasConnected));
  const attempted = valuesIn(requests);
  const lastOfKey = new Map();
  for (const { value, key, isBad, place, error, stalledMs } of calls) {
    const copies = cluster.copies.get(value) ?? [];
    let limitMs = TIMEOUT_MS;
    if (batched.has(value)) limitMs += TIMEOUT_MS;
    // An attempt that is under way may yet connect, so the call waits for its refusal.
    else if (attempted.has(value)) limitMs += 1.5 * latencyMs;
    assert.ok(stalledMs <= limitMs + (faults.busy ? 2 * BUSY_MS : 0) + 5, "a call ends when nothing advances");
    assert.equal(new Set(copies.map((copy) => copy.epoch)).size, copies.length, "nothing doubles");
    if (error && error !== "cancelled") {
      assert.ok(error.maybeApplied || copies.length === 0, "a clear failure is not stored");
      assert.ok(isBad || (mayFail && error.code !== "bad_request"), `a sound call does not fail with ${error.code}`);
    }
    if (!place) continue;
    assert.ok(cluster.partitions[place.partition][place.offset] === value, "a message is at its place");
    assert.ok(!key || copies[0].order > (lastOfKey.get(key) ?? -1), "a key keeps its order");
    lastOfKey.set(key, copies[0].order);
  }
  assert.ok(
    servers.every((server) => server.openMax <= 3 * 32 && server.open === 0),
    "connections are bounded",
  );
}

test("each call gets a true outcome in time, under any mix of faults", async () => {
  await forSeeds(45, async (seed) => {
    const world = new World(seed);
    const isHarsh = seed % 4 > 0;
    const faults = Object.entries(isHarsh ? { ...MILD, ...HARSH } : MILD);
    world.faults = Object.fromEntries(faults.filter(() => world.chance(0.6)));
    const calls = [];
    await world.run(() => runSchedule(world, calls));
    checkOutcomes(world, calls, isHarsh);
  });
});

function scenario(name, run, options) {
  test(name, () => {
    const world = new World(1);
    return world.run(() => run(world, connect(world, options)));
  });
}

scenario("a lone call awaits no timer, and a hung server costs three seconds", async (world, client) => {
  await client.get("k");
  const start = world.now;
  await client.publish("t", "first");
  assert.equal(world.requests[1].at, start);
  world.requests[0].server.state = "hung";
  await Promise.all(times(300, (i) => (i % 2 ? client.get("k") : client.publish("t", i))));
  assert.ok(world.now > 3_000 && world.now < 3_500, `${world.now} ms`);
});

scenario("queued calls move on when a request of another kind has left their server", async (world, client) => {
  await client.get("k");
  world.requests[0].server.state = "hung";
  const publish = client.publish("t", "a");
  await sleep(2_500);
  const gets = times(5_000, () => client.get("k"));
  // The first ones wait for their own attempts at the hung server.
  await Promise.any(gets);
  assert.ok(world.now < 3_500, `${world.now} ms`);
  await Promise.all([publish, ...gets]);
});

scenario("a write tries all servers, and then says that it may be applied", async (world, client) => {
  world.latencyMs = 0;
  world.routes.txn = () => new Response("<html>", { status: 502 });
  await assert.rejects(client.set("k", 1), { status: 502, maybeApplied: true });
  assert.equal(new Set(world.requests.map(({ server }) => server)).size, 3);
});

scenario("calls whose signals time out before an attempt does leave a hung server", async (world, client) => {
  await client.get("k");
  world.requests[0].server.state = "hung";
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 200);
  await assert.rejects(client.get("k", { signal: stop.signal }), { name: "AbortError" });
  await client.get("k");
  assert.ok(world.now < 300, `${world.now} ms`);
});

scenario("a slow request stays at a server that answers others", async (world, client) => {
  await client.get("k");
  world.routes.txn = () => sleep(8_000).then(() => ({}));
  const slow = client.set("k", 1);
  for (let second = 0; second < 9; second++) await Promise.all([client.get("k"), sleep(1_000)]);
  await slow;
  assert.equal(world.requests.filter(({ route }) => route === "txn").length, 1);
});

scenario("a stall does not make a transaction a duplicate of itself", async (world, client) => {
  await client.get("k");
  let copies = 0;
  world.routes.txn = () => (++copies > 1 ? { duplicate: true } : sleep(8_000).then(() => ({ duplicate: false })));
  const result = await client.transaction((steps) => steps.set("k", 1), { idempotencyKey: "order 7" });
  assert.deepEqual(result, { duplicate: false });
});

scenario("calls do not wait behind transactions that stay at a hung server", async (world, client) => {
  await client.get("k");
  world.requests[0].server.state = "hung";
  const writes = times(40, (i) => client.set("k", 1, { idempotencyKey: `${i}` }));
  await sleep(1);
  await client.get("k");
  assert.ok(world.now < 3_500, `${world.now} ms`);
  await Promise.all(writes);
});

scenario("messages without a key spread, share requests and take few entries", async (world, client) => {
  const sizes = () => world.cluster.partitions.map((messages) => messages.length);
  await Promise.all(times(4_001, (i) => client.publish("t", i)));
  assert.ok(world.requests.length <= 15 && sizes().every((size) => size > 990), `${sizes()}`);
  const before = sizes();
  for (let i = 0; i < 400; i++) await client.publish("t", `single ${i}`);
  assert.deepEqual(
    sizes(),
    before.map((size) => size + 100),
  );
  assert.ok(world.cluster.table.size <= 25);
});

// The first shard has only the slots of "greeting", "a/ü" and "a/b", so a wrong hash leads to the one that is down.
const SLOTS = times(1_024, (slot) => ([426, 193, 615].includes(slot) ? 1 : 2));

scenario("calls to a shard that is down hold up no others", async (world, client) => {
  const callsFor = (name) => [
    client.get(name),
    client.set(name, 1),
    client.delete(name),
    client.list(name).next(),
    client.publish(name, 1),
    client.schedule(name, 1, { after: "1h" }),
  ];
  world.routes.slots = () => SLOTS;
  world.leaderless = /invoices/;
  const failing = Promise.allSettled(times(300, (i) => callsFor(`${i}/{invoices}`)).flat());
  while (world.now < 25_000) {
    const start = world.now;
    const healthy = times(20, (i) => callsFor(`${i}/{greeting}`)).flat();
    await Promise.all([...healthy, client.get("a/ü"), client.createTopic("a/b")]);
    assert.ok(world.now - start < 600, `${world.now - start} ms`);
    await sleep(4_000);
  }
  assert.equal((await failing).filter(({ status }) => status !== "rejected").length, 0);
  // The response to a batch for both shards is progress for those behind it.
  assert.ok(world.now <= TIMEOUT_MS + 500, `${world.now} ms`);
});

scenario("many shards that are down share the connections, and their calls outlast that", async (world, client) => {
  world.routes.slots = () => times(1_024, (slot) => slot % 64);
  world.leaderless = /item/;
  const calls = Promise.all(times(3_000, (i) => client.get(`item ${i}`)));
  await sleep(15_000);
  for (const { openMax } of world.servers) assert.ok(openMax <= 200, `${openMax} connections`);
  world.leaderless = undefined;
  await calls;
});

const renewedBefore = (world, ms) =>
  new Set(world.requests.filter(({ at }) => at < ms).flatMap(({ receipts }) => receipts)).size;

scenario("a burst over many shards keeps to the limit, and leaves renewals their pace", async (world, client) => {
  world.routes.slots = () => times(1_024, (slot) => slot % 64);
  world.routes.take = () => ({ messages: times(200, (offset) => ({ offset, receipt: `${offset}` })) });
  world.leaderless = /item/;
  const calls = times(5_000, () => client.get("item"));
  await sleep(500);
  calls.push(...times(3_000, (i) => client.get(`item {${Math.floor(i / 40)}}`)));
  await sleep(1);
  for (const { openMax } of world.servers) assert.ok(openMax <= 256, `${openMax} connections`);
  const stop = new AbortController();
  const options = { concurrency: 200, leaseMs: 1_500, signal: stop.signal };
  await client.work("t", "c", () => sleep(900).then(() => stop.abort()), options);
  assert.equal(renewedBefore(world, 1_400), 200);
  world.leaderless = undefined;
  await Promise.all(calls);
});

scenario("calls that keep failing starve no others", async (world, client) => {
  world.routes.keys = () => sleep(1_000).then(() => ({ status: 503, code: "no_leader" }));
  const failing = Promise.allSettled(times(300, () => client.get("k")));
  await client.publish("t", "a");
  assert.ok(world.now < 100);
  await sleep(15_000);
  await client.set("k", 1);
  assert.ok(world.now < 15_200);
  await failing;
});

scenario("a mistake in all messages is refused quickly, and holds up no other", async (world, client) => {
  const refused = times(320, () => assert.rejects(client.publish("t", 1, { key: "k", headers: { bad: 1 } })));
  await Promise.all([...refused, client.publish("t", "a", { key: "k" })]);
  assert.ok(world.now < 400, `${world.now} ms`);
  assert.equal(Math.max(...world.servers.map((server) => server.openMax)), 33);
});

scenario("a call ends in whichever microtask the other half of its batch is cancelled", async (world) => {
  for (let turns = 0; turns < 40; turns++) {
    const stop = new AbortController();
    async function abortSoon() {
      for (let turn = 0; turn < turns; turn++) await undefined;
      stop.abort();
    }
    const fetch = (...request) => world.fetch(...request).finally(() => void abortSoon());
    const client = connect(world, { fetch });
    const good = client.publish("t", "a", { key: "k" });
    await assert.rejects(client.publish("t", "b", { key: "k", headers: { bad: {} }, signal: stop.signal }));
    await good;
  }
});

scenario("large messages use all lanes", async (world, client) => {
  const burst = () => Promise.all(times(96, (i) => client.publish("t", `${i}`.padEnd(100_000), { key: `${i}` })));
  await client.get("k");
  const connectedAt = world.now;
  await burst();
  const start = world.now;
  assert.ok(start - connectedAt <= 4 * 1.5 * world.latencyMs, `the window opens in ${start - connectedAt} ms`);
  await burst();
  assert.ok(world.now - start <= 3 * 1.5 * world.latencyMs, `${world.now - start} ms`);
});

scenario("a key with toJSON keeps its order", async (_, client) => {
  const key = { toJSON: () => "k" };
  const places = await Promise.all(times(10_000, (i) => client.publish("t", i, { key })));
  assert.ok(places.every(({ offset }, i) => offset === i));
});

scenario("callers in a loop stay in one batch", async (world, client) => {
  async function loop() {
    for (let i = 0; i < 20; i++) await client.publish("t", i);
  }
  await Promise.all(times(32, loop));
  assert.equal(world.requests.length, 20);
});

scenario("a lane that a clone has overtaken takes another name", async (world, client) => {
  for (const value of "ab") await client.publish("t", value, { key: "k" });
  world.cluster.publish({ ...world.requests[1], number: 99 });
  assert.equal((await client.publish("t", "c", { key: "k" })).offset, 3);
});

scenario("the first publishes of a client share one request, which names its lane", async (world, client) => {
  await Promise.all(times(8, (i) => client.publish("t", i)));
  assert.deepEqual([world.requests.length, Boolean(world.requests[0].lane)], [1, true]);
});

scenario("an unsent call is removed by its signal, or expires without maybeApplied", async (world, client) => {
  const stop = new AbortController();
  const cancelled = client.publish("t", "cancelled", { signal: stop.signal });
  stop.abort();
  await assert.rejects(cancelled, { name: "AbortError" });
  assert.equal(world.requests.length, 0);
  for (const server of world.servers) server.state = "hung";
  const calls = times(1_000, (i) => (i % 2 ? client.set("k", "".padEnd(8_000)) : client.publish(`t${i}`, i)));
  const errors = await Promise.all(calls.map((call) => call.catch((error) => error)));
  assert.deepEqual(
    [errors[1], errors[998], errors[999]].map((error) => error.maybeApplied),
    [true, false, false],
  );
  assert.ok(world.now <= TIMEOUT_MS + 2);
});

scenario(
  "a burst outlasts its timeout in order, and starves no stream or renewal",
  async (world, client) => {
    world.latencyMs = 100;
    world.routes.take = () => ({ messages: [{ offset: 0, receipt: "r" }] });
    world.routes.messages = () => new Response('id: 1\ndata: {"value":"a"}\n\n');
    const sets = times(2_000, () => client.set("k", "".padEnd(20_000)).then(() => world.now));
    await sleep(1);
    const publishes = times(30, (i) => client.publish("t", `${i}`.padEnd(100_000), { key: "k" }));
    for await (const _ of client.subscribe("t")) break;
    const stop = new AbortController();
    await client.work("t", "c", () => sleep(1_000).then(() => stop.abort()), { leaseMs: 600, signal: stop.signal });
    assert.ok(world.now < 1_500 && world.requests.filter(({ route }) => route === "extend").length >= 2);
    const ends = await Promise.all(sets);
    assert.ok(ends.at(-1) > 2_000 && ends.slice(100).every((end, i) => end > ends[i]));
    await Promise.all(publishes);
  },
  { timeoutMs: 1_000 },
);

scenario("a lease is renewed well before its end", async (world, client) => {
  world.routes.take = () => ({ messages: [{ offset: 0, receipt: "r" }] });
  const stop = new AbortController();
  await client.work("t", "c", () => sleep(10_000).then(() => stop.abort()), { leaseMs: 3_000, signal: stop.signal });
  const moments = world.requests.filter(({ route }) => /take|extend|ack/.test(route)).map(({ at }) => at);
  assert.ok(moments.at(-1) >= 10_000);
  assert.ok(moments.slice(1).every((at, i) => at - moments[i] < 1_500));
});

scenario("a distant worker renews all of its many leases in time", async (world, client) => {
  world.latencyMs = 100;
  world.routes.take = () => ({ messages: times(1_024, (offset) => ({ offset, receipt: `${offset}` })) });
  const stop = new AbortController();
  const options = { concurrency: 1_024, leaseMs: 3_000, signal: stop.signal };
  await client.work("t", "c", () => sleep(5_000).then(() => stop.abort()), options);
  assert.equal(renewedBefore(world, 2_000), 1_024);
});

scenario("a ticket is renewed without a pause", async (world, client) => {
  const expiry = 'event: expired\ndata: {"code":"ticket_expired","status":401}\n\n';
  world.routes.messages = () => new Response(`id: 1\ndata: {"value":"a"}\n\n${expiry}`);
  let expiredAt;
  for await (const _ of client.subscribe("t", { ticket: () => "ticket" })) {
    if (expiredAt) break;
    await sleep(30_000);
    expiredAt = world.now;
  }
  assert.equal(world.requests.at(-1).at, expiredAt);
});

scenario("a flush waits for a transaction's function, but not for ever if that awaits it", async (world, client) => {
  client.transaction((steps) => sleep(500).then(() => steps.set("k", 1)));
  await client.flush();
  assert.ok(world.answeredAt > 500);
  await client.transaction(() => sleep(1).then(() => client.flush()));
});

test("the model responds as the replica at CHORUS_URL does", async () => {
  const topic = `${process.env.CHORUS_URL}/topic/${crypto.randomUUID()}`;
  await fetch(topic, { method: "PUT", body: '{"partitions": 4}' });
  const random = seededRandom(1);
  const below = (limit) => Math.floor(random() * limit);
  const model = new ModelCluster(random);
  const requests = times(50, (i) => ({
    lane: i % 4 ? "lane" : undefined,
    number: i + 1,
    key: `request ${i}`,
    messages: times(1 + below(5), () => ({
      value: "v",
      key: below(3) ? undefined : "k",
      headers: below(40) ? {} : { bad: 1 },
    })),
  }));
  const essence = (json) => [
    json.code,
    (json.code ? json.places : json)?.map((one) => one && [one.partition, one.offset]),
  ];
  for (let step = 0; step < 150; step++) {
    const request = requests[below(2) ? Math.floor(step / 3) : below(step / 3)];
    const { lane, number, key, messages } = request;
    const url = `${topic}/messages?batch${lane ? `&lane=${lane}&number=${number}` : ""}`;
    const options = { method: "POST", headers: { "Idempotency-Key": key }, body: JSON.stringify(messages) };
    const real = await (await fetch(url, options)).json();
    // The model learns each hash from the first place that shows it.
    messages.forEach((message, index) => {
      const name = message.key ?? lane ?? key;
      const turn = name === lane ? number + index : 0;
      if (real[index] && !model.hashes.has(name)) model.hashes.set(name, real[index].partition + 400 - turn);
    });
    assert.deepEqual(essence(model.publish(request)), essence(real), `step ${step}`);
  }
});
