// Reads of keys and transactions that share requests, under seeded faults in simulated time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, forSeeds, ModelCluster, seededRandom, sleep, times, World } from "./model.js";

const TIMEOUT_MS = 30_000;

// No sound call may fail because of the first ones.
const MILD = { lostResponse: 0.15, lateCopy: 0.1, cancel: 0.1, refusal: 0.05, slowShard: 0.02, largeValues: 0.02 };
const HARSH = { outage: 0.6 };

function startCall(world, client, number) {
  const key = world.pick(["a", "b", `k${number % 20}`]);
  const stop = world.chance(world.faults.cancel) ? new AbortController() : undefined;
  if (stop) setTimeout(() => stop.abort(`cancelled ${number}`), world.pick([1, 30, 5_000]));
  const options = { signal: stop?.signal };
  const call = { key, number, start: world.now, oldestVersion: world.cluster.read(key)?.version ?? 0 };
  let promise;
  if (world.chance(0.5)) {
    promise = client.get(key, options);
  } else {
    call.value = `${number}`.padEnd(world.chance(0.02) ? 70_000 : 0);
    call.isRefused = world.chance(world.faults.refusal);
    const build = (steps) => steps.set(key, call.value).ifPresent("missing");
    promise = call.isRefused ? client.transaction(build, options) : client.set(key, call.value, options);
  }
  const end = (outcome) => {
    const stalledMs = world.now - Math.max(call.start, world.answeredAt);
    return Object.assign(call, outcome, { stalledMs, wasApplied: world.cluster.versions.has(call.value) });
  };
  return promise.then(
    (entry) => end({ entry }),
    (error) => end({ error }),
  );
}

async function runSchedule(world) {
  const client = connect(world);
  const calls = [];
  for (let round = 0; round < 12; round++) {
    for (const server of world.servers) {
      server.state = world.chance(world.faults.outage) ? world.pick(["hung", "down"]) : "up";
    }
    times(world.pick([1, 2, 5, 20, 300]), () => calls.push(startCall(world, client, calls.length)));
    await sleep(world.pick([1, 1, 10, 30, 4_000, 35_000]));
  }
  return await Promise.all(calls);
}

function checkOutcome({ cluster }, call, mayFail) {
  const { key, value, entry, error } = call;
  const versions = cluster.versions.get(value) ?? [];
  assert.ok(call.stalledMs <= TIMEOUT_MS + 5, "a call ends when nothing advances");
  assert.ok(versions.length <= 1, "nothing doubles");
  if (error === `cancelled ${call.number}`) return;
  if (error) {
    const isExpected = error.code === "condition_failed" ? call.isRefused : mayFail && error.code;
    assert.ok(isExpected, `a sound call does not fail with ${error}`);
    assert.ok(error.maybeApplied || versions.length === 0, "a clear failure is not stored");
  } else if (value) {
    assert.ok(call.wasApplied, "a write is applied before it returns");
  } else {
    assert.ok((entry?.version ?? 0) >= call.oldestVersion, "a read is not older than its call");
    assert.ok(!entry || entry.key === key, "a read gets its own key");
  }
}

test("each read and transaction gets a true outcome of its own, under any mix of faults", async () => {
  await forSeeds(24, async (seed) => {
    const world = new World(seed);
    const isHarsh = seed % 2 > 0;
    const faults = Object.entries({ ...MILD, oldServer: 0.5 }).filter(() => world.chance(0.6));
    world.faults = { ...Object.fromEntries(faults), ...(isHarsh ? HARSH : {}) };
    let calls;
    await world.run(async () => {
      calls = await runSchedule(world);
    });
    for (const call of calls) checkOutcome(world, call, isHarsh);
  });
});

function scenario(name, run, options) {
  test(name, () => {
    const world = new World(1);
    return world.run(() => run(world, connect(world, options)));
  });
}

scenario("callers in a loop stay in one batch", async (world, client) => {
  async function loop(i) {
    await client.set(`${i}`, i);
    assert.equal((await client.get(`${i}`)).json(), i);
    await client.delete(`${i}`);
    assert.equal(await client.get(`${i}`), null);
  }
  await Promise.all(times(64, loop));
  assert.equal(world.requests.length, 4);
});

scenario("two calls leave at once, and later ones wait for no response", async (world, client) => {
  await client.get("k");
  world.latencyMs = 1_000;
  const start = world.now;
  const calls = [];
  for (let i = 0; i < 10; i++) {
    calls.push(client.get("k"));
    for (let turn = 0; turn < 20; turn++) await undefined;
  }
  await Promise.all(calls);
  const sent = world.requests.slice(1).map(({ at, calls }) => `${calls.length} after ${Math.round(at - start)} ms`);
  assert.deepEqual(sent, ["1 after 0 ms", "1 after 0 ms", "8 after 1 ms"]);
});

scenario("reads of large values go alone, until the values are small again", async (world, client) => {
  const countRequests = async (key) => {
    await client.get(key);
    const before = world.requests.length;
    await Promise.all(times(10, () => client.get(key)));
    return world.requests.length - before;
  };
  await client.set("large", "".padEnd(100_000));
  assert.deepEqual([await countRequests("large"), await countRequests("missing")], [10, 1]);
});

scenario("a batch of small writes does not wait behind a large upload", async (world, client) => {
  world.bytesPerSecond = 16_000;
  const uploads = times(2, () => client.set("k", "".padEnd(500_000)));
  await sleep(5_000);
  await Promise.all(times(20, (i) => client.set(`${i}`, i)));
  assert.ok(world.now < 6_500, `${world.now} ms`);
  await Promise.all(uploads);
});

scenario(
  "a write whose batch is lost is not repeated once the cluster may have forgotten it",
  async (world, client) => {
    await client.get("k");
    world.faults = { lostResponse: 1 };
    const writes = times(2, (i) => assert.rejects(client.set("k", i), { maybeApplied: true }));
    await sleep(1);
    world.sleptMs += 3_600_000;
    await Promise.all(writes);
    assert.equal(world.requests.filter(({ route }) => route === "txn").length, 1);
  },
);

test("the model's keys respond as those of the replica at CHORUS_URL do", async () => {
  const random = seededRandom(1);
  const below = (limit) => Math.floor(random() * limit);
  const prefix = crypto.randomUUID();
  const model = new ModelCluster(random);
  const post = async (path, json, headers) =>
    (await fetch(process.env.CHORUS_URL + path, { method: "POST", headers, body: JSON.stringify(json) })).json();
  const keys = times(4, (i) => `${prefix}/${i}`);
  for (let step = 0; step < 60; step++) {
    // Earlier transactions come again, in either form.
    const items = keys.map((key) => {
      const number = below(step + 1);
      const writes = number % 3 ? { set: { [key]: `${number}` } } : { delete: [key] };
      return {
        idempotency_key: `${key}/${number}`,
        transaction: { if: number % 2 ? [] : [{ key, exists: true }], ...writes },
      };
    });
    const sendAlone = (item) => post("/txn", item.transaction, { "Idempotency-Key": item.idempotency_key });
    const results = await (below(2) ? post("/txn?each", items) : Promise.all(items.map(sendAlone)));
    const essence = ({ code, duplicate }) => code ?? duplicate;
    const expected = items.map((item) => model.transact(item.idempotency_key, item.transaction));
    assert.deepEqual(results.map(essence), expected.map(essence), `step ${step}`);
    assert.deepEqual(
      (await post("/keys?details&each", keys)).map((entry) => entry?.value),
      keys.map((key) => model.read(key)?.value),
    );
  }
});
