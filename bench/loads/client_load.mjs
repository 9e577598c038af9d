// The load of client_sending.py: client_load.mjs CLIENTS KEYRING TOPIC CALLERS CALLS_EACH SIZE KEYS

import { readFileSync } from "node:fs";

const [clients, keyring, topic] = process.argv.slice(2);
const [callers, callsEach, size, keys] = process.argv.slice(5).map(Number);
const { fromKeyring } = await import(`${clients}/javascript/src/node.js`);
const { Chorus } = await import(`${clients}/javascript/src/index.js`);
const { http } = JSON.parse(readFileSync(`${keyring}/addresses.json`, "utf8"));
const chorus = process.env.GLOBAL_FETCH ? new Chorus(http) : fromKeyring(keyring);
const value = "x".repeat(size);
let failures = 0;

// The figure of getrusage begins at that of the parent process.
const peakKib = () => Number(/VmHWM:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8"))[1]);

async function publishAll(_, caller) {
  const options = keys ? { key: `${Math.floor((caller * keys) / callers)}` } : undefined;
  for (let call = 0; call < callsEach; call++) await chorus.publish(topic, value, options).catch(() => failures++);
}

await chorus.publish(topic, value);
const start = { time: performance.now(), cpu: process.cpuUsage(), kib: peakKib() };
await Promise.all(Array.from({ length: callers }, publishAll));
const seconds = (performance.now() - start.time) / 1_000;
const { user, system } = process.cpuUsage(start.cpu);
const kib = peakKib() - start.kib;
console.log(JSON.stringify({ seconds, cpu: (user + system) / 1e6, kib, failures }));
