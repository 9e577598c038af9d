// The load of renewals.py: renewals.mjs PUBLISH_PORT SUBSCRIBE_PORT SUBSCRIBERS RATE WARM_SECONDS SECONDS IS_SHORT LISTS
// It prints a line when it begins to measure, and then its figures. Its streams stay open until its input ends.
// It does without the JavaScript client, whose work for thousands of users in one thread would count as delay.

import { createPrivateKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";

const [publishPort, port, subscribers, rate, warmSeconds, seconds, isShort, lists] = process.argv.slice(2).map(Number);
const ALLOWANCE_SECONDS = 30;
const BATCH_MS = 10;
const key = createPrivateKey(readFileSync("signer.pem"));
const token = readFileSync("token", "utf8").trim();
const secureContext = createSecureContext({ ca: readFileSync("ca.crt") });
const users = new Agent({ keepAlive: true, secureContext });
// Without a limit, a pause of the server would cause a flood of TLS handshakes.
const application = new Agent({ keepAlive: true, secureContext, maxSockets: 4 });
const delays = [];
let measuredFrom = Infinity;
let tickets = 0;
let published = 0;

// The first ticket is partly used up, so that the renewals have their steady rate from the start.
function ticketFor(user, isFirst) {
  const lifetime = isShort ? (45 + 15 * Math.random()) * (isFirst ? Math.random() : 1) : 3_600;
  const exp = Date.now() / 1_000 + lifetime - ALLOWANCE_SECONDS;
  const parts = [
    { alg: "ES256", kid: "app" },
    { aud: "chorus", exp, sub: user, topic: "bench", keys: user },
  ];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  tickets++;
  return `${signed}.${sign("sha256", Buffer.from(signed), { key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

// Resolves with the status when the response has ended.
function send(toPort, route, bearer, { agent, body, onText = () => {} }) {
  const options = { agent, method: body ? "POST" : "GET", headers: { Authorization: `Bearer ${bearer}` } };
  return new Promise((resolve, reject) => {
    const outgoing = request(`https://127.0.0.1:${toPort}/topic/bench/${route}`, options, (response) => {
      response.setEncoding("utf8").on("data", onText).on("error", reject);
      response.on("end", () => resolve(response.statusCode));
    });
    outgoing.on("error", reject).end(body);
  });
}

async function sendWithToken(toPort, route, body) {
  const status = await send(toPort, route, token, { agent: application, body });
  if (status !== 200) throw new Error(`${route} has failed with status ${status}`);
}

async function follow(user, onConnect) {
  let cursor = "end";
  let unfinished;
  function onText(text) {
    const events = (unfinished + text).split("\n\n");
    unfinished = events.pop();
    for (const event of events) {
      cursor = /^id: (.*)/m.exec(event)?.[1] ?? cursor;
      if (event.startsWith("event: position")) onConnect();
      const sentAt = Number(/"value":"([\d.]+)/.exec(event)?.[1]);
      if (sentAt >= measuredFrom) delays.push(performance.now() - sentAt);
    }
  }
  for (let isFirst = true; ; isFirst = false) {
    unfinished = "";
    const ticket = ticketFor(user, isFirst);
    const status = await send(port, `messages?stream&from=${cursor}`, ticket, { agent: users, onText });
    const hasExpiredEarly = isFirst && status === 401;
    if (status !== 200 && !hasExpiredEarly) throw new Error(`a stream has failed with status ${status}`);
    // By then the connection is free for the next ticket.
    await nextTurn();
  }
}

async function publishFor(duration) {
  const start = performance.now();
  for (let sent = 0; sent < rate * duration;) {
    await sleep(BATCH_MS);
    const due = rate * Math.min(duration, (performance.now() - start) / 1_000);
    const value = `${performance.now()}`.padEnd(100);
    const batch = [];
    for (; sent < due; sent++) batch.push({ key: `u${published++ % subscribers}`, value });
    if (batch.length > 0) sendWithToken(publishPort, "messages?batch", JSON.stringify(batch));
  }
}

let next = 0;
async function connectAll() {
  while (next < subscribers) await new Promise((resolve) => follow(`u${next++}`, resolve));
}

setTimeout(() => process.exit(1), 1_000 * (300 + warmSeconds + seconds));
await Promise.all(Array.from({ length: 50 }, connectAll));
if (lists) setInterval(() => sendWithToken(port, "subscribers"), 2_000);
await publishFor(warmSeconds);
console.log("measuring");
measuredFrom = performance.now();
tickets = 0;
await publishFor(seconds);
const renewals = tickets / seconds;
for (let waits = 0; waits < 1_000 && delays.length < rate * seconds; waits++) await sleep(10);
delays.sort((one, other) => one - other);
const quantile = (share) => delays[Math.floor(share * delays.length)];
const delivered = (100 * delays.length) / (rate * seconds);
console.log(
  JSON.stringify({
    "p50, ms": quantile(0.5),
    "p99, ms": quantile(0.99),
    "delivered, %": delivered,
    "renewals a second": renewals,
  }),
);
process.stdin.on("end", () => process.exit(0)).resume();
