// Which cluster a client uses, with a fetch that stands in for the servers.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Chorus } from "../src/index.js";

/** Each server is the header with which it names its cluster, or undefined while it is down. */
function serve(...headers) {
  const network = { headers, unready: new Set(), hung: new Set(), served: [], errors: [] };
  const fetch = async (address, request) => {
    const { hostname, pathname } = new URL(address);
    const number = Number(hostname[1]);
    const header = network.headers[number];
    if (network.hung.has(number)) return new Promise(() => {});
    if (!header) {
      if (network.hangsAfterRefusal && request.method === "POST") network.hung.add(number);
      throw new Error("failed", { cause: { code: "ECONNREFUSED", message: "it is refused" } });
    }
    const fields = { "X-Chorus-Cluster": header, "Content-Type": "application/json" };
    const respond = (status, json) => new Response(JSON.stringify(json), { status, headers: fields });
    if (pathname === "/readyz") return respond(network.unready.has(number) ? 503 : 200, {});
    const [id, store] = header.split(" ");
    const wanted = request.headers["X-Chorus-Cluster"]?.split(" ");
    const isOwn = wanted?.[0] === id || (store?.startsWith("store=") && wanted?.includes(store));
    if (wanted && (!isOwn || wanted.includes(`from=${id}`))) {
      if (network.hangsAfterRefusal) network.hung.add(number);
      return respond(503, { code: "other_cluster", detail: "another cluster", unsent: "other_cluster" });
    }
    if (pathname !== "/slots") network.served.push(id);
    return respond(200, {});
  };
  const urls = headers.map((_, number) => `http://s${number}.invalid`);
  const onError = (error) => network.errors.push(error.code);
  network.connect = (timeoutMs = 60_000) => new Chorus(urls, { fetch, onError, timeoutMs });
  return network;
}

/** Repeats a write that has a short timeout, which a busy machine may use up before its first attempt. */
async function outcomeOf(client, code) {
  for (let i = 0; ; i++) {
    const error = await client.set("k", "v").catch((cause) => cause);
    if (error?.code === "unreachable" && i < 20) continue;
    assert.equal(error?.code, code);
    return error;
  }
}

test("a new client refuses servers of two clusters, such as an old machine beside the restored cluster", async () => {
  for (const other of ["b from=a", "empty"]) {
    const network = serve("a", other);
    const client = network.connect();
    await assert.rejects(client.set("k", "v"), { code: "two_clusters", maybeApplied: false });
    await assert.rejects(client.publish("t", "v"), { code: "two_clusters" });
    await assert.rejects(client.subscribe("t").next(), { code: "two_clusters" });
    await assert.rejects(client.subscribers("t"), { code: "two_clusters" });
    assert.deepEqual(network.served, []);
    network.headers[0] = undefined;
    await client.set("k", "v");
  }
});

test("an old machine without a leader, or a silent one, keeps no client from the restored cluster", async () => {
  const network = serve("a", "b from=a", "b from=a", "b from=a");
  network.unready.add(0);
  network.hung.add(3);
  await Promise.all(Array.from({ length: 20 }, () => network.connect().set("k", "v")));
  assert.deepEqual(network.served, Array(20).fill("b"));
});

test("a client does not follow an empty cluster, or another restore of its own ancestor", async () => {
  for (const other of ["empty", "c from=a"]) {
    const network = serve("b from=a", undefined);
    const client = network.connect(1_000);
    await outcomeOf(client, undefined);
    network.headers[0] = other;
    assert.equal((await outcomeOf(client, "other_cluster")).maybeApplied, false);
    assert.deepEqual(new Set(network.served), new Set(["b"]));
  }
});

test("an attempt that the timeout cuts short does not hide that the server is of another cluster", async () => {
  const network = serve("a");
  const client = network.connect(2_000);
  await outcomeOf(client, undefined);
  network.headers[0] = "empty";
  network.hangsAfterRefusal = true;
  await assert.rejects(client.set("k", "v"), { code: "other_cluster", maybeApplied: true });
});

test("an attempt that the timeout cuts short does not hide that the server is down", async () => {
  const network = serve("a");
  const client = network.connect(2_000);
  await outcomeOf(client, undefined);
  network.headers[0] = undefined;
  network.hangsAfterRefusal = true;
  await assert.rejects(client.set("k", "v"), { message: /it is refused/, maybeApplied: true });
});

test("a client follows a cluster that descends from its own, and does not go back", async () => {
  const network = serve("a", undefined);
  const client = network.connect();
  await client.set("k", "v");
  network.headers = [undefined, "c from=a from=b"];
  await client.set("k", "v");
  network.headers = ["a", undefined];
  const writing = client.set("k", "v");
  setTimeout(() => network.headers.splice(1, 1, "c from=a from=b"), 200);
  await writing;
  assert.deepEqual([network.served, network.errors], [["a", "c", "c"], ["cluster_replaced"]]);
});

test("a client does not follow a restored cluster while its own still responds", async () => {
  const network = serve("a", undefined);
  const client = network.connect();
  await client.set("k", "v");
  network.headers = ["drill from=a", "a"];
  await client.set("k", "v");
  assert.deepEqual(network.served, ["a", "a"]);
});

test("the groups of a sharded store count as one cluster, except one that a restore has replaced", async () => {
  const network = serve("home store=home", "g2 store=home from=g1");
  const client = network.connect();
  await client.set("k", "v");
  network.headers = ["g1 store=home", "g3 store=home"];
  await client.set("k", "v");
  assert.equal(network.served[1], "g3");
  network.headers[1] = "g2 store=home from=g1";
  await assert.rejects(network.connect().set("k", "v"), { code: "two_clusters" });
});
