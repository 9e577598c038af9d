// The load of renewals.py: renewals.mjs PUBLISH_PORT SUBSCRIBE_PORT SUBSCRIBERS RATE WARM_SECONDS SECONDS IS_SHORT
// It prints a line when it begins to measure, and then its figures.

import { createPrivateKey, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Chorus } from "../clients/javascript/src/index.js";
import { fetchTrusting } from "../clients/javascript/src/node-fetch.js";

const [publishPort, port, subscribers, rate, warmSeconds, seconds, isShort] = process.argv.slice(2).map(Number);
const ALLOWANCE_SECONDS = 30;
const key = createPrivateKey(readFileSync("signer.pem"));
const token = readFileSync("token", "utf8").trim();
const fetch = fetchTrusting(readFileSync("ca.crt", "utf8"));
const publisher = new Chorus(`https://127.0.0.1:${publishPort}`, { token, fetch });
const reader = new Chorus(`https://127.0.0.1:${port}`, { fetch, onError() {} });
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

async function follow(user, onConnect) {
  let connections = 0;
  const ticket = () => ticketFor(user, connections++ === 0);
  for await (const message of reader.subscribe("bench", { ticket, onConnect })) {
    if (Number(message.value) >= measuredFrom) delays.push(performance.now() - Number(message.value));
  }
}

async function list() {
  const headers = { Authorization: `Bearer ${token}` };
  const response = await fetch(`https://127.0.0.1:${port}/topic/bench/subscribers`, { headers });
  if (!(await response.json()).subscribers) throw new Error(`a listing has failed with status ${response.status}`);
}

async function publishFor(duration) {
  const start = performance.now();
  for (let sent = 0; sent < rate * duration; sent++) {
    while (performance.now() < start + (1_000 * sent) / rate) await sleep(10);
    publisher.publish("bench", `${performance.now()}`.padEnd(100), { key: `u${published++ % subscribers}` });
  }
}

let next = 0;
async function connectAll() {
  while (next < subscribers) await new Promise((resolve) => follow(`u${next++}`, resolve));
}

setTimeout(() => process.exit(1), 1_000 * (300 + warmSeconds + seconds));
await Promise.all(Array.from({ length: 50 }, connectAll));
if (isShort) setInterval(list, 2_000);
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
process.exit(0);
