// The entry chorus-client/node, against an HTTPS server of its own. It needs openssl.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer as createPlainServer, setGlobalProxyFromEnv } from "node:http";
import { createServer } from "node:https";
import { connect, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import tls from "node:tls";
import { pathToFileURL } from "node:url";
import { Chorus } from "../src/index.js";
import { fromKeyring } from "../src/node.js";

function makeCertificate(folder, host = "IP:127.0.0.1") {
  const key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key";
  const line = `req -x509 ${key} -out ca.crt -subj /CN=test -addext subjectAltName=${host}`;
  execFileSync("openssl", line.split(" "), { cwd: folder, stdio: "pipe" });
  return { key: readFileSync(join(folder, "tls.key")), cert: readFileSync(join(folder, "ca.crt")) };
}

/** Starts a server, and returns a keyring for it, with the encodings of Windows PowerShell. */
async function keyringFor(t, respond, host) {
  const folder = mkdtempSync(join(tmpdir(), "chorus-"));
  const server = createServer(makeCertificate(folder, host), respond).listen(0, "127.0.0.1");
  t.after(() => {
    server.close().closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  await once(server, "listening");
  writeFileSync(join(folder, "addresses.json"), `\ufeff{"http": ["https://127.0.0.1:${server.address().port}"]}`);
  writeFileSync(join(folder, "token"), "\ufeffchorus_x\r\n", "utf16le");
  return folder;
}

test("it sends the token, and repeats a request whose response breaks off", async (t) => {
  const tokens = [];
  const folder = await keyringFor(t, (request, response) => {
    if (tokens.push(request.headers.authorization) > 1) response.end("[null]");
    else response.write("[nu", () => response.destroy());
  });
  assert.equal(await fromKeyring(pathToFileURL(folder)).get("k"), null);
  assert.deepEqual(tokens, ["Bearer chorus_x", "Bearer chorus_x"]);
});

test("only a write that has had a connection is maybe applied", async (t) => {
  const folder = await keyringFor(t, () => {});
  await assert.rejects(fromKeyring(folder, { timeoutMs: 2_000 }).set("k", 1), { maybeApplied: true });
  // A name that never resolves keeps the connection from being made, as lost packets would.
  t.mock.method(dns, "lookup", () => {});
  writeFileSync(join(folder, "addresses.json"), '{"http": ["https://localhost:1"]}');
  await assert.rejects(fromKeyring(folder, { timeoutMs: 300 }).set("k", 1), { maybeApplied: false });
});

/** Has Node send HTTPS through a proxy, which answers each request for a tunnel with a function. */
async function useProxy(t, onConnect) {
  const proxy = createPlainServer().listen(0, "127.0.0.1");
  const sockets = [];
  proxy.on("connect", (request, socket) => {
    sockets.push(socket.on("error", () => {}));
    onConnect(request, socket);
  });
  await once(proxy, "listening");
  const restore = setGlobalProxyFromEnv({ https_proxy: `http://127.0.0.1:${proxy.address().port}` });
  t.after(() => {
    restore();
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
}

test("a write whose tunnel is refused or never opened is not maybe applied", async (t) => {
  let isSilent = false;
  await useProxy(t, (_, socket) => isSilent || socket.end("HTTP/1.1 403 Forbidden\r\n\r\n"));
  for (isSilent of [false, true]) {
    const writing = new Chorus("https://127.0.0.1:1", { timeoutMs: 500 }).set("k", 1);
    await assert.rejects(writing, { code: "unreachable", maybeApplied: false });
  }
});

test("a tunnel may take longer to open than a connection may be idle", async (t) => {
  const folder = await keyringFor(t, (_, response) => response.end("[null]"));
  const authorities = tls.getCACertificates();
  tls.setDefaultCACertificates([readFileSync(join(folder, "ca.crt"), "utf8")]);
  t.after(() => tls.setDefaultCACertificates(authorities));
  await useProxy(t, (request, socket) => {
    setTimeout(() => {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      socket.pipe(connect(request.url.split(":")[1], "127.0.0.1").on("error", () => {})).pipe(socket);
    }, 4_500);
  });
  const { http } = JSON.parse(readFileSync(join(folder, "addresses.json"), "utf8").slice(1));
  assert.equal(await new Chorus(http).get("k"), null);
});

test("without a keyring, a client in Node needs no global fetch, and follows no redirect", async (t) => {
  t.mock.method(globalThis, "fetch", assert.fail);
  const server = createPlainServer((request, response) => {
    if (request.method === "GET") response.end('[{"value":"ü"}]');
    else response.writeHead(302, { Location: "/keys" }).end();
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  const client = new Chorus(`http://127.0.0.1:${server.address().port}`);
  assert.equal((await client.get("k")).value, "ü");
  await assert.rejects(client.set("k", 1), { status: 302 });
});

test("it refuses a server of another authority", async (t) => {
  const folder = await keyringFor(t, (_, response) => response.end("[null]"));
  makeCertificate(folder);
  await assert.rejects(fromKeyring(folder).get("k"), { code: "bad_certificate" });
});

test("it refuses a certificate for another host", async (t) => {
  const folder = await keyringFor(t, (_, response) => response.end("[null]"), "DNS:other.invalid");
  await assert.rejects(fromKeyring(folder).get("k"), { code: "bad_certificate" });
});

test("with an authority, it refuses a URL without TLS", async (t) => {
  const folder = await keyringFor(t, assert.fail);
  writeFileSync(join(folder, "addresses.json"), '{"http": ["https://127.0.0.1:1", "http://127.0.0.1:2"]}');
  assert.throws(() => fromKeyring(folder), /unencrypted/);
});

test("its timeout also limits a body", async (t) => {
  const folder = await keyringFor(t, (_, response) => response.write("["));
  await assert.rejects(fromKeyring(folder, { timeoutMs: 500 }).get("k"), /not responded in time/);
});

test("it closes the connection of a subscription that is ended", { timeout: 60_000 }, async (t) => {
  let closed;
  const folder = await keyringFor(t, (_, response) => {
    closed = once(response, "close");
    response.write("event: position\nid: 1\n\n");
  });
  const stop = new AbortController();
  const onConnect = () => setImmediate(() => stop.abort());
  assert.ok((await fromKeyring(folder).subscribe("t", { signal: stop.signal, onConnect }).next()).done);
  await closed;
});

test("close leaves only streams open", { timeout: 60_000 }, async (t) => {
  // Otherwise both sides would close idle connections after a few seconds anyway.
  t.mock.method(Socket.prototype, "setTimeout", () => {});
  const sockets = new Set();
  const held = new Map();
  const folder = await keyringFor(t, (request, response) => {
    // The client asks for this if a busy machine stalls its calls.
    if (request.url === "/slots") return response.destroy();
    const isStream = request.url.startsWith("/topic");
    if (!isStream) sockets.add(request.socket);
    if (isStream || request.url.endsWith("slow")) held.set(isStream ? "stream" : "get", response);
    else response.end("[null]");
  });
  const client = fromKeyring(folder);
  const messages = client.subscribe("t");
  t.after(() => messages.return());
  const [next, slow] = [messages.next(), client.get("slow")];
  do await Promise.all(Array.from({ length: 100 }, () => client.set("k", 1, { idempotencyKey: "k" })));
  while (held.size < 2);
  const open = [...sockets].filter((socket) => !socket.destroyed);
  const closed = Promise.all(open.map((socket) => once(socket, "close")));
  assert.ok(open.length <= 32 + 1, `${open.length} connections`);
  await client.close();
  held.get("get").end("[null]");
  assert.equal(await slow, null);
  await closed;
  held.get("stream").write('id: 1\ndata: {"value":"a"}\n\n');
  assert.equal((await next).value.value, "a");
});

test("the next ticket uses the connection of the one that has expired", async (t) => {
  const sockets = [];
  const folder = await keyringFor(t, (request, response) => {
    const expiry = 'event: expired\ndata: {"code":"ticket_expired","status":401}\n\n';
    response.end(sockets.push(request.socket) === 1 ? expiry : 'id: 1\ndata: {"value":"a"}\n\n');
  });
  for await (const _ of fromKeyring(folder, { onError() {} }).subscribe("t", { ticket: () => "a.b.c" })) break;
  assert.ok(sockets[0] === sockets[1]);
});

test("it names a file that is damaged or missing", async (t) => {
  const folder = await keyringFor(t, assert.fail);
  for (const name of ["ca.crt", "token", "addresses.json"]) {
    for (const text of ["", '{"http": "x"}']) {
      writeFileSync(join(folder, name), text);
      assert.throws(() => fromKeyring(folder), new RegExp(name));
    }
  }
  assert.throws(() => fromKeyring(join(folder, "absent")), /there is no file .*addresses.json/);
});
