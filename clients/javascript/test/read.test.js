// Needs the replica at CHORUS_URL that tests/Clients/test-clients starts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Chorus } from "../src/index.js";

const URL = process.env.CHORUS_URL;
const connect = (fetch, servers = URL) => new Chorus(servers, { onError() {}, timeoutMs: 300_000, fetch });
const chorus = connect();
const unique = () => `read-${crypto.randomUUID()}`;
const valuesOf = async (reading) => (await reading.toArray()).map((message) => message.value);
const nextValue = async (messages) => (await messages.next()).value.value;
const refusal = (status, fields) => Response.json(fields, { status });

async function post(path, body) {
  const response = await fetch(`${URL}/topic/${path}`, { method: "POST", body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

/** Responds with one page or refusal after the other. */
function scripted(...responses) {
  const requests = [];
  async function respond(url, { headers }) {
    if (url.endsWith("/readyz")) return new Response();
    requests.push({ url, headers });
    const response = responses.shift();
    return response instanceof Response ? response : Response.json({ messages: [], cursor: "1_0", ...response });
  }
  return { client: connect(respond, `${URL}/a,${URL}/b`), requests };
}

const hurried = (url, request) => fetch(/stream/.test(url) ? url : url.replace(/last=\d+/, "last=1"), request);
const SERVERS = {
  "a server": fetch,
  "a server that ends its pages early": hurried,
};

/** Spreads the key "mine" thinly over three partitions, and returns its values from the oldest on. */
async function fill(topic) {
  await chorus.createTopic(topic, { partitions: 3 });
  const values = [];
  for (const partition of [0, 1, 2]) {
    const batch = Array.from({ length: 500 }, (_, i) => ({
      key: i % 100 === 7 ? "mine" : "other",
      value: `${partition}:${i}`,
      partition,
    }));
    await post(`${topic}/messages?batch`, batch);
    values.push(...batch.filter(({ key }) => key === "mine").map(({ value }) => value));
  }
  return values;
}

for (const [servers, send] of Object.entries(SERVERS)) {
  const client = connect(send);

  test(`pages go backwards to the oldest kept message at ${servers}`, { timeout: 120_000 }, async () => {
    const topic = unique();
    const expected = (await fill(topic)).filter((value) => !value.endsWith(":7"));
    await post(`${topic}/trim`, { before: 50 });
    // The newest message is not in the last partition.
    await post(`${topic}/messages?batch`, [{ key: "mine", value: "newest", partition: 0 }]);
    expected.push("newest");
    const pages = [];
    do {
      pages.push(client.read(topic, { keys: "mine", last: 3, before: pages.at(-1)?.earlier }));
      assert.deepEqual(await valuesOf(pages.at(-1)), expected.splice(-3));
      await chorus.publish(topic, "later", { key: "mine" });
    } while (pages.at(-1).earlier);
    assert.deepEqual(expected, []);
    assert.deepEqual(await valuesOf(client.read(topic, { from: pages[0].cursor })), Array(5).fill("later"));
    assert.deepEqual(await valuesOf(client.read(topic, { match: "absent/*", last: 3 })), []);

    await assert.rejects(valuesOf(client.read(topic, { last: 3, before: "junk" })), { code: "bad_request" });
    await fetch(`${URL}/topic/${topic}`, { method: "DELETE" });
    await assert.rejects(valuesOf(client.read(topic, { last: 3 })), { code: "no_topic" });
    const stale = client.read(topic, { last: 3, before: pages[0].earlier });
    await assert.rejects(valuesOf(stale), { code: "topic_gone" });
    await chorus.createTopic(topic, { partitions: 3 });
    await assert.rejects(valuesOf(stale), { code: "topic_gone" });
  });

  test(`a subscription begins with the last messages at ${servers}`, { timeout: 120_000 }, async () => {
    const topic = unique();
    const expected = (await fill(topic)).slice(-7);
    const messages = client.subscribe(topic, { keys: "mine", last: 7 });
    const values = [];
    while (values.length < 7) values.push(await nextValue(messages));
    assert.deepEqual(values.sort(), expected.sort());
    await chorus.publish(topic, "live", { key: "mine" });
    assert.equal(await nextValue(messages), "live");
    await messages.return();

    const onConnect = () => post(`${topic}.new/messages?batch`, [{ value: "first" }, { value: "second" }]);
    const early = client.subscribe(`${topic}.new`, { last: 1, onConnect });
    assert.equal(await nextValue(early), "first");
    await early.return();
  });
}

test("a read finds all messages of a key, and reports a gap", async () => {
  const topic = unique();
  const expected = await fill(topic);
  assert.deepEqual((await valuesOf(chorus.read(topic, { keys: "mine" }))).sort(), expected.sort());
  assert.equal((await valuesOf(chorus.read(topic))).length, 1_500);
  await post(`${topic}/trim`, { before: 499 });
  await assert.rejects(valuesOf(chorus.read(topic, { from: "0" })), { code: "gap" });
  let gaps = 0;
  assert.deepEqual([(await valuesOf(chorus.read(topic, { from: "0", onGap: () => gaps++ }))).length, gaps], [3, 3]);
});

test("a read passes empty pages and ends in a growing topic, but only after what compaction has moved", async () => {
  const pages = ["1_1.0", "1_5.5", "1_9.4", "1_9.5_r", "1_9.7"].map((cursor) => ({ cursor, more: true }));
  const reading = scripted(...pages).client.read("t");
  assert.deepEqual([await valuesOf(reading), reading.cursor], [[], "1_9.7"]);
});

test("a long search finds the message that has replaced its match", async () => {
  const messages = [9, 10].map((offset) => ({ partition: 0, offset, value: `${offset}`, time: "2030-01-01" }));
  const { client } = scripted({ earlier: "1_5", cursor: "1_9" }, {}, { messages, cursor: "1_11" });
  const reading = client.read("t", { last: 1 });
  assert.deepEqual([await valuesOf(reading), reading.earlier, reading.cursor], [["10"], "1_10", "1_11"]);
});

test("a hole in the history before the last messages is a gap", async () => {
  const gap = () => refusal(410, { code: "gap", partition: 0, until: 8, cursor: "1_8" });
  const kept = { messages: [{ partition: 0, offset: 8, value: "a" }], cursor: "1_9" };
  await assert.rejects(valuesOf(scripted(gap(), kept).client.read("t", { last: 3 })), { code: "gap" });
  let gaps = 0;
  const reading = scripted(gap(), kept).client.read("t", { last: 3, onGap: () => gaps++ });
  assert.deepEqual([await valuesOf(reading), gaps], [["a"], 1]);
});

test("a read renews its ticket, and leaves a Logger that may lack messages", async () => {
  const responses = [refusal(401, { code: "ticket_expired" }), { incomplete: {} }, { messages: [{ value: "a" }] }];
  const { client, requests } = scripted(...responses);
  assert.deepEqual(await valuesOf(client.read("t", { ticket: () => `t${requests.length}` })), ["a"]);
  assert.equal(requests.map(({ headers }) => headers.Authorization).join(), "Bearer t0,Bearer t1,Bearer t1");
  assert.notEqual(requests[1].url, requests[2].url);
});

test("a subscription asks for the last messages only until it has a cursor", async () => {
  const streams = [":\n\n", "event: position\nid: 1_4\ndata: {}\n\n", 'id: 1_5\ndata: {"value":"a"}\n\n'];
  const { client, requests } = scripted(...streams.map((text) => new Response(text)));
  await nextValue(client.subscribe("t", { last: 2 }));
  assert.equal(requests.map(({ url }) => url.split("&&")[1]).join(), "last=2,last=2,from=1_4");
});

test("a read refuses the mistakes that would skip messages", async () => {
  for (const last of [0, 1.5, 10_001, "20"]) assert.throws(() => chorus.read("t", { last }), /integer/);
  assert.throws(() => chorus.read("t", { before: "1_1" }), /needs the option last/);
  assert.throws(() => chorus.read("t", { key: "a" }), /no option "key"/);
  await assert.rejects(chorus.subscribe("t", { from: "1_1", last: 20 }).next(), /only one/);
  const stop = new AbortController();
  const reading = scripted({ messages: [{}, {}] }).client.read("t", { signal: stop.signal });
  await assert.rejects(async () => {
    for await (const _ of reading) stop.abort();
  }, /aborted/);
  assert.throws(() => reading.cursor, /not known yet/);
});

test("optional history ends a read at its gap, which needs no handler", async () => {
  const page = { earlier: "1_5", gap: { code: "gap", cause: "logger_unavailable" } };
  const { client, requests } = scripted(page, page);
  const gaps = [];
  for (const onGap of [undefined, (gap) => gaps.push(gap.problem.cause)]) {
    const reading = client.read("t", { last: 2, history: "optional", onGap });
    await reading.toArray();
    assert.equal(reading.earlier, "1_5");
  }
  assert.deepEqual([requests.length, gaps], [2, ["logger_unavailable"]]);
  assert.throws(() => client.read("t", { history: "optional" }), /needs the option last/);
  assert.throws(() => client.read("t", { last: 2, history: true }), /can only be/);
});

test("a read and a subscription with optional history get the last messages", async () => {
  const topic = unique();
  await chorus.publish(topic, "one");
  assert.deepEqual(await valuesOf(chorus.read(topic, { last: 2, history: "optional" })), ["one"]);
  const messages = chorus.subscribe(topic, { last: 2, history: "optional" });
  assert.equal(await nextValue(messages), "one");
  await messages.return();
});

test("the past of a key has its values, and no refused write", async () => {
  const key = unique();
  await chorus.set(key, "1");
  const first = await chorus.get(key);
  await assert.rejects(chorus.transaction((steps) => steps.ifVersion(key, first.version + 1e6).set(key, "refused")));
  await chorus.transaction((steps) => steps.set(key, "2").set(`${key}/b`, "3"));
  await chorus.delete(key);
  const changes = [];
  for await (const change of chorus.history(key, { isPrefix: true, newestFirst: true })) changes.push(change);
  assert.deepEqual(
    changes.map(({ type, value }) => `${type} ${value}`),
    ["delete null", "set 3", "set 2", "set 1"],
  );
  assert.equal(changes[1].transaction, changes[2].transaction);
  assert.equal((await chorus.get(key, { at: first.version })).value, "1");
  assert.equal(await chorus.get(key, { at: first.version - 1 }), null);
  assert.equal(await chorus.get(key, { at: new Date(Date.now() + 5) }), null);
  await assert.rejects(chorus.get(key, { at: "2099-01-01" }), { code: "bad_request" });
  const watched = [];
  for await (const change of chorus.watch(key, { from: `${first.version - 1}` })) {
    if (watched.push(change) === 3) break;
  }
  assert.deepEqual([watched[0].version, watched[0].time], [first.version, changes[3].time]);
  assert.deepEqual(
    watched.map((change) => change.hasMore),
    [false, true, false],
  );
});
