// The invariants of docs/design/http-clients.md, on slow links, over long outages and with a wrong clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { ModelQueue } from "./link.js";
import { connect, forSeeds, sleep, times, World } from "./model.js";

const TIMEOUT_MS = 30_000;
const REPEAT_MS_MAX = 300_000;

// Bytes a second at 128 kbit/s and 1 Mbit/s.
const RATES = [16_000, 125_000];

function worldOf(seed) {
  const world = new World(seed, seed % 3 === 0 ? 1 : 3);
  world.latencyMs = world.pick([20, 20, 600]);
  return world;
}

function setAll({ servers }, state) {
  for (const server of servers) server.state = state;
}

/** Notes when and how a call ends. */
function observe(world, promise, fields) {
  const call = { ...fields, start: world.now };
  const end = (error) => Object.assign(call, { error, ms: world.now - call.start, requests: world.requests.length });
  call.ended = promise.then(() => end(), end);
  return call;
}

const publish = (world, client, value, key) => observe(world, client.publish("t", value, { key }), { value, key });
const allEnded = (calls) => Promise.all(calls.map((call) => call.ended));

function carriersByValue({ requests }) {
  const carriers = new Map();
  for (const request of requests) {
    for (const { value } of request.messages ?? []) {
      if (!carriers.has(value)) carriers.set(value, []);
      carriers.get(value).push(request);
    }
  }
  return carriers;
}

function checkWrites(world, calls) {
  const carriersOf = carriersByValue(world);
  const lastOfKey = new Map();
  for (const { value, key, error, requests } of calls.filter((call) => call.value)) {
    const copies = world.cluster.copies.get(value) ?? [];
    const carriers = carriersOf.get(value) ?? [];
    const first = carriers.find((request) => request.hasConnected);
    assert.ok(copies.length <= 1, "nothing doubles");
    assert.ok(!first || carriers.at(-1).trueTime - first.trueTime <= REPEAT_MS_MAX, "no copy is sent too late");
    if (error) {
      assert.ok(!(carriers.at(-1)?.order >= requests), "a reported failure is final");
      assert.equal(error.maybeApplied, Boolean(first), "maybeApplied says whether a connection was made");
      continue;
    }
    assert.ok(!key || copies[0].order > (lastOfKey.get(key) ?? -1), "a key keeps its order");
    lastOfKey.set(key, copies[0].order);
  }
}

const BACKLOGS = {
  readings(world, client) {
    const keys = world.pick([0, 1, 40, 3_000]);
    const keyOf = (i) => (keys ? `${Math.floor((i * keys) / 3_000)}` : undefined);
    return times(3_000, (i) => publish(world, client, `reading ${i}`.padEnd(300), keyOf(i)));
  },
  photos: (world, client) => times(12, (i) => publish(world, client, `photo ${i}`.padEnd(100_000), `photo ${i}`)),
  video: (world, client) => [publish(world, client, "video".padEnd(1_000_000))],
  sets: (world, client) => times(100, () => observe(world, client.set("k", "".padEnd(world.pick([1, 3_000, 20_000]))))),
  gets(world, client) {
    world.routes.keys = () => [{ value: "".padEnd(25_000) }];
    return times(40, () => observe(world, client.get("k")));
  },
};

test("slow is not dead: no call fails on a link of 128 kbit/s", async () => {
  await forSeeds(12, async (seed) => {
    const world = worldOf(seed);
    const calls = [];
    await world.run(async () => {
      const client = connect(world);
      // The client may have got used to a fast link.
      if (world.chance(0.3)) await Promise.all(times(40, (i) => client.publish("t", `${i}`.padEnd(100_000))));
      world.bytesPerSecond = world.pick(RATES);
      for (let round = world.pick([1, 1, 3]); round > 0; round--) {
        const [name] = world.pick(Object.entries(BACKLOGS));
        if (!calls.some((call) => call.name === name)) {
          calls.push(...BACKLOGS[name](world, client).map((call) => Object.assign(call, { name })));
        }
        await sleep(world.pick([1, 5_000]));
        calls.push(publish(world, client, `small ${round}`, "small"));
      }
      await allEnded(calls);
    });
    const failed = calls.filter((call) => call.error);
    assert.equal(failed.length, 0, `slow is not dead, but ${failed.length} calls fail: ${failed[0]?.name}`);
    checkWrites(world, calls);
  });
});

test("slow is not dead: an upload may take minutes, in any script", async () => {
  await forSeeds(4, async (seed) => {
    const world = worldOf(seed);
    const letter = seed % 2 === 0 ? "字" : "x";
    const calls = [];
    await world.run(async () => {
      const client = connect(world);
      // Twice the lowest rate that counts as progress.
      world.bytesPerSecond = 8_000;
      const bytes = world.pick([2_700_000, 3_000_000]);
      calls.push(publish(world, client, letter.repeat(bytes / Buffer.byteLength(letter))));
      await allEnded(calls);
    });
    assert.ok(!calls[0].error, `slow is not dead, but an upload fails: ${calls[0].error?.message}`);
    checkWrites(world, calls);
  });
});

test("slow is not dead: a worker's jobs arrive within their lease", async () => {
  await forSeeds(12, async (seed) => {
    const world = worldOf(seed);
    const size = world.pick([300, 20_000, 100_000]);
    // Only a new server can keep a take small whose jobs are larger than the last ones.
    const isMixed = world.chance(0.5);
    const sizes = times(40, (i) => (isMixed && i < 8 ? 10 : size));
    // At 128 kbit/s, this one needs two leases.
    if (isMixed) sizes[20] = 1_000_000;
    const queue = new ModelQueue(world, sizes);
    world.bytesPerSecond = world.pick(RATES);
    const handlerMs = world.pick([1, 1_000, 40_000]);
    const stop = new AbortController();
    const options = { concurrency: world.pick([4, 32, 1_024]), signal: stop.signal };
    await world.run(async () => {
      const working = connect(world, { onError() {} }).work("t", "c", () => sleep(handlerMs), options);
      while (!queue.isDone && queue.lapses === 0) await sleep(1_000);
      stop.abort();
      await working;
    });
    assert.equal(queue.lapses, 0, "no job loses an attempt on its way");
  });
});

test("dead is found quickly, and a reported failure is final", async () => {
  await forSeeds(24, async (seed) => {
    const world = worldOf(seed);
    const timeoutMs = world.pick([undefined, 10_000]);
    const state = world.pick(["down", "down", "hung", "trickling"]);
    const calls = [];
    await world.run(async () => {
      const client = connect(world, { timeoutMs });
      if (world.chance(0.5)) await client.get("k");
      setAll(world, state);
      const end = world.now + world.pick([5_000, 45_000, 100_000]);
      while (world.now < end) {
        const value = `${calls.length}`.padEnd(world.chance(0.02) ? 100_000 : 0);
        calls.push(publish(world, client, value, world.pick([undefined, "a", "b"])));
        if (world.chance(0.1)) calls.push(observe(world, client.get("k")));
        await sleep(world.pick([100, 1_000]));
      }
      if (world.chance(0.7)) setAll(world, "up");
      await allEnded(calls);
    });
    for (const { ms, value, error } of world.servers[0].state === "up" ? [] : calls) {
      const limitMs = (timeoutMs ?? TIMEOUT_MS) * (value && error?.maybeApplied ? 2 : 1);
      // An attempt that is under way may yet connect, and a trickle is worth its bytes.
      const slackMs = { down: 1.5 * world.latencyMs, hung: 0, trickling: 0.05 * limitMs }[state];
      // A call may end after a chain of timers, each of which is rounded up.
      assert.ok(ms <= limitMs + slackMs + 5, `dead is found quickly, and not after ${ms} ms`);
    }
    checkWrites(world, calls);
  });
});

test("dead is found although the servers are ready, if a write hangs or is refused", async () => {
  await forSeeds(9, async (seed) => {
    const world = worldOf(seed);
    const fate = ["refused", "hung", "reset"][Math.floor(seed / 3) % 3];
    const rounds = world.pick([1, 100]);
    const hasSoundShard = world.chance(0.5);
    const calls = [];
    await world.run(async () => {
      const client = connect(world);
      await client.get("k");
      Object.assign(world, { leaderless: /stuck/, leaderlessFate: fate, readyStatus: world.pick([200, 404]) });
      for (let round = 0; round < 100; round++) {
        if (round < rounds) calls.push(publish(world, client, `stuck ${round}`.padEnd(100_000), "a"));
        if (round % 40 === 0) calls.push(observe(world, client.get("stuck")));
        if (hasSoundShard) calls.push(observe(world, client.set("k", "".padEnd(2_000)), { isSound: true }));
        await sleep(1_000);
      }
      await allEnded(calls);
    });
    for (const { ms, value } of calls.filter((call) => !call.isSound)) {
      // A first attempt cannot be told from a slow upload. Later calls may also wait for a batch ahead of them.
      const limitMs = value ? (rounds === 1 ? 2.5 : 5) * TIMEOUT_MS : TIMEOUT_MS + 5;
      assert.ok(ms <= limitMs, `a stuck write stops no timeout, but a ${value ? "write" : "read"} takes ${ms} ms`);
    }
    checkWrites(world, calls);
  });
});

test("the wall clock ends no call, but keeps an old write from being repeated", async () => {
  await forSeeds(24, async (seed) => {
    const world = worldOf(seed);
    world.faults = { lostResponse: world.pick([0, 0.2]) };
    const calls = [];
    await world.run(async () => {
      const client = connect(world);
      for (let round = 0; round < 5; round++) {
        calls.push(...times(world.pick([1, 1_500]), (i) => publish(world, client, `${round} ${i}`, "k")));
        calls.push(...times(40, () => observe(world, client.get("k"))));
        await sleep(world.pick([1, 30, 300]));
        if (world.chance(0.5)) world.steppedMs += world.pick([-3_600_000, 40_000, 3_600_000]);
        else world.sleptMs += world.pick([40_000, 3_600_000]);
        await sleep(1);
        // A step back and a sleep would cancel each other out, unless the client reads its clocks between them.
        await client.set("k", 1).catch(() => {});
      }
      await allEnded(calls);
    });
    for (const { value, error } of calls.filter((call) => call.error)) {
      const isExcused = world.faults.lostResponse > 0 && value && error.maybeApplied;
      assert.ok(isExcused, "the wall clock ends no call");
    }
    checkWrites(world, calls);
  });
});

function scenario(name, run, options) {
  test(name, () => {
    const world = new World(1);
    return world.run(() => run(world, connect(world, options)));
  });
}

for (const keys of [1, 40]) {
  scenario(`a backlog fills its link, with ${keys} keys`, async (world, client) => {
    world.bytesPerSecond = 125_000;
    const keyOf = (i) => `${Math.floor((i * keys) / 10_000)}`;
    await Promise.all(times(10_000, (i) => client.publish("t", `${i}`.padEnd(300), { key: keyOf(i) })));
    assert.ok(world.now < 3_400_000 / 125 / 0.7, `${world.now} ms`);
  });
}

scenario("a backlog fills its link as soon as one connection has recovered from an outage", async (world, client) => {
  world.bytesPerSecond = 125_000;
  const calls = times(10_000, (i) => publish(world, client, `${i}`.padEnd(300), `${Math.floor(i / 250)}`));
  await sleep(10_000);
  world.uplink.interrupt(5_000, 20_000);
  await sleep(5_000);
  const before = world.uplink.carriedBytes;
  await sleep(10_000);
  const share = (world.uplink.carriedBytes - before) / (10 * 125_000);
  assert.ok(share > 0.7, `it uses ${share} of the link`);
  await allEnded(calls);
  checkWrites(world, calls);
});

scenario("a distant or slow cluster does not keep the window small", async (world, client) => {
  world.latencyMs = 1_500;
  await Promise.all(times(300, (i) => client.publish("t", `${i}`.padEnd(100_000))));
  assert.ok(world.now < 30 * world.latencyMs, `${world.now} ms`);
});

scenario("a large upload leaves a hung server as soon as a small one", async (world, client) => {
  await client.get("k");
  world.requests[0].server.state = "hung";
  await client.publish("t", "".padEnd(1_000_000));
  assert.ok(world.now < 3_500, `${world.now} ms`);
});

scenario("a large upload fails in time at servers without a leader", async (world, client) => {
  world.leaderless = /messages/;
  await assert.rejects(client.publish("t", "".padEnd(1_000_000)), { code: /no_leader|unreachable/ });
  assert.ok(world.now <= TIMEOUT_MS + 2, `${world.now} ms`);
});

scenario("an upload that is stuck on a fast link is repeated soon", async (world, client) => {
  await client.get("k");
  let copies = 0;
  world.routes.txn = () => (++copies === 1 ? new Promise(() => {}) : {});
  const call = observe(world, client.set("k", "".padEnd(1_000_000)));
  while (!("ms" in call)) await Promise.all([client.publish("t", "".padEnd(1_000_000)), sleep(100)]);
  assert.ok(!call.error && call.ms < 20_000, `${call.ms} ms`);
});

scenario("a lone upload that is stuck on a fast link is repeated as soon as a small one", async (world, client) => {
  await client.set("k", "".padEnd(1_000_000));
  let copies = 0;
  world.routes.txn = () => (++copies === 1 ? new Promise(() => {}) : {});
  await client.set("k", "".padEnd(1_000_000));
  assert.ok(world.now < 3_500, `${world.now} ms`);
});

scenario("a lone upload survives when a fast link returns as a slow one", async (world, client) => {
  await client.set("k", "".padEnd(1_000_000));
  setAll(world, "down");
  world.bytesPerSecond = 16_000;
  setTimeout(() => setAll(world, "up"), 24_000);
  await client.set("k", "".padEnd(300_000));
});

scenario(
  "a lone upload may use all of a timeout that the program has set",
  async (world, client) => {
    await client.set("k", "".padEnd(1_000_000));
    world.bytesPerSecond = 16_000;
    await client.set("k", "".padEnd(930_000));
  },
  { timeoutMs: 60_000 },
);

scenario("a lone upload survives when a fast link becomes slow", async (world, client) => {
  await client.set("k", "".padEnd(1_000_000));
  world.bytesPerSecond = 16_000;
  await client.set("k", "".padEnd(1_000_000));
});

scenario("a slow upload survives a broken connection", async (world, client) => {
  world.bytesPerSecond = 16_000;
  let copies = 0;
  world.routes.txn = () => (++copies === 1 ? Promise.reject(new Error("reset")) : {});
  await client.set("k", "".padEnd(1_000_000));
});

scenario("slow uploads get their time again after a stuck write", async (world, client) => {
  world.bytesPerSecond = 16_000;
  Object.assign(world, { leaderless: /stuck/, readyStatus: 200 });
  await assert.rejects(client.set("stuck", "".padEnd(100_000)));
  const upload = () => client.set("k", "".padEnd(1_000_000));
  await upload().catch(upload);
});

scenario("a worker's first take fills its places", async (world, client) => {
  const queue = new ModelQueue(world, [10, 10, 10, 10, 10]);
  const stop = new AbortController();
  await client.work("t", "c", () => sleep(1).then(() => stop.abort()), { concurrency: 5, signal: stop.signal });
  assert.ok(queue.isDone);
});

scenario("the jobs of a download that stalls keep their attempts", async (world, client) => {
  const queue = new ModelQueue(world, [40_000, 40_000]);
  const stop = new AbortController();
  world.bytesPerSecond = 16_000;
  setTimeout(() => Object.assign(world, { bytesPerSecond: 1 }), 2_000);
  setTimeout(() => Object.assign(world, { bytesPerSecond: 16_000 }), 60_000);
  const working = client.work("t", "c", () => {}, { concurrency: 2, signal: stop.signal });
  while (!queue.isDone) await sleep(1_000);
  stop.abort();
  await working;
  assert.ok(world.requests.some(({ route }) => route === "release"));
  assert.equal(queue.lapses, 0);
});

scenario("a call without a connection says that it is unsent", async (world, client) => {
  setAll(world, "down");
  await assert.rejects(client.set("k", 1), (error) => error.problem.unsent === "no_listener");
});

scenario("a call that needs four seconds finds the one server that responds", async (world, client) => {
  await client.get("k");
  for (const server of world.servers) if (server !== world.requests[0].server) server.state = "hung";
  world.routes.txn = () => sleep(4_000).then(() => ({}));
  await client.set("k", 1);
});

scenario("small calls do not wait behind a large upload", async (world, client) => {
  world.bytesPerSecond = 16_000;
  const uploads = times(2, () => client.set("k", "".padEnd(500_000)));
  await sleep(5_000);
  await Promise.all([client.get("k"), client.set("k", 1), client.publish("t", 1)]);
  assert.ok(world.now < 6_000, `${world.now} ms`);
  await Promise.all(uploads);
});

scenario(
  "a timeout that the program has set ends a call whose bytes move, but one attempt may use all of it",
  async (world, client) => {
    world.bytesPerSecond = 16_000;
    await client.publish("t", "".padEnd(400_000));
    const start = world.now;
    await assert.rejects(client.publish("t", "".padEnd(600_000)), { maybeApplied: true });
    assert.ok(Math.abs(world.now - start - TIMEOUT_MS) <= 2, `${world.now - start} ms`);
  },
  { timeoutMs: TIMEOUT_MS },
);
