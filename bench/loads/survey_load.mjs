// A load of bench/wide: survey_load.mjs CLIENT URL LOAD COUNT TOPIC. It prints the seconds of CPU that it has used since its start.
import http from "node:http";

const [client, url, load, countText, topic] = process.argv.slice(2);
const { Chorus } = await import(client);
const chorus = new Chorus(url);
const count = Number(countText);
const value = "x".repeat(100);
const agent = new http.Agent({ keepAlive: true });

async function each(callers, call) {
  let next = 0;
  const repeat = async () => {
    while (next < count) await call(`k${next++}`);
  };
  await Promise.all(Array.from({ length: callers }, repeat));
}

async function take(items) {
  let taken = 0;
  for await (const _ of items) {
    if (++taken >= count) break;
  }
}

function work(consumer, options) {
  const stop = new AbortController();
  let done = 0;
  const handle = () => {
    if (++done >= count) stop.abort();
  };
  return chorus.work(topic, consumer, handle, { concurrency: 16, signal: stop.signal, ...options });
}

function plainGet(key) {
  return new Promise((done) => http.get(`${url}/key/${key}`, { agent }, (answer) => answer.resume().on("end", done)));
}

const loads = {
  "plain get": () => each(1, plainGet),
  get: () => each(1, (key) => chorus.get(key)),
  set: () => each(1, (key) => chorus.set(key, value)),
  "get, 64 callers": () => each(64, (key) => chorus.get(key)),
  "set, 64 callers": () => each(64, (key) => chorus.set(key, value)),
  "publish, 64 callers": () => each(64, () => chorus.publish("b", value)),
  list: () => take(chorus.list("user/")),
  read: () => take(chorus.read(topic)),
  subscribe: () => take(chorus.subscribe(topic, { from: "start" })),
  work: () => work("js", {}),
  "work by key": () => work("js-keys", { orderByKey: true }),
};

await chorus.get("k");
const began = process.cpuUsage();
await loads[load]();
const { user, system } = process.cpuUsage(began);
process.stdout.write(`${(user + system) / 1e6}`, () => process.exit());
