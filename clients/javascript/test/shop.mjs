// The shop of scripts/system-test --languages, which runs it beside the installed package. shop.py does the same.

import assert from "node:assert/strict";
import { Chorus } from "chorus-client";

const { SERVERS, TOKEN, PREFIX } = process.env;
const chorus = new Chorus(SERVERS, { token: TOKEN, timeoutMs: 120_000 });

// A repeat that is not recognized fails the condition, and thus the program.
function placeOrder(number) {
  return chorus.transaction((order) => {
    order.ifAbsent(`${PREFIX}order/${number}`);
    order.set(`${PREFIX}order/${number}`, "new");
    order.publish(`${PREFIX}orders`, number);
    order.schedule(`${PREFIX}mails`, number, { after: number % 2 ? "1s" : "1h", name: `remind/${number}` });
  });
}

const numbersOf = async (reading) => (await reading.toArray()).map((message) => message.json());

async function checkConfirmation(number) {
  const reading = chorus.read(`${PREFIX}confirmations`, { keys: `order/${number}`, last: 2 });
  assert.deepEqual(await numbersOf(reading), [number]);
}

async function checkPaging() {
  const match = "order/*7";
  const paged = [];
  let before = null;
  do {
    const page = chorus.read(`${PREFIX}confirmations`, { match, last: 20, before });
    paged.unshift(...(await numbersOf(page)));
    before = page.earlier;
  } while (before);
  const all = await numbersOf(chorus.read(`${PREFIX}confirmations`));
  const expected = all.filter((number) => number % 10 === 7);
  assert.deepEqual(paged, expected);
}

async function order(first, end) {
  let next = first;
  async function sell() {
    while (next < end) {
      const number = next++;
      await placeOrder(number);
      await chorus.publish(`${PREFIX}confirmations`, number, { key: `order/${number}` });
      if (number % 10 === 0) await checkConfirmation(number);
    }
  }
  await Promise.all(Array.from({ length: 8 }, sell));
  await checkPaging();
}

async function bill(job, effects) {
  const number = job.json();
  effects.set(`${PREFIX}order/${number}`, "billed");
  effects.publish(`${PREFIX}bills`, number);
  if (number % 2 === 0) effects.cancelTimer(`${PREFIX}mails`, `remind/${number}`);
  if (job.attempt === 1 && number % 50 === 7) throw new Error("the bank is busy");
  if (job.attempt === 1 && number % 500 === 8) await new Promise(() => {});
}

async function billCarelessly(job) {
  await chorus.publish(`${PREFIX}bills`, job.json());
  if (job.attempt === 1) throw new Error("the bank is busy");
}

function work(handler) {
  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  const options = { concurrency: 8, tries: 50, leaseMs: 2_000, timeoutMs: 3_000, deadLetters: `${PREFIX}dead` };
  return chorus.work(`${PREFIX}orders`, "billing", handler, { ...options, signal: stop.signal });
}

// The balance is read outside of the effects, so it is right only if no other job of the account runs meanwhile.
async function book(job, effects) {
  const number = job.json();
  const balance = await chorus.get(`${PREFIX}balance/${job.key}`);
  effects.set(`${PREFIX}balance/${job.key}`, (balance?.json() ?? 0) + number);
  effects.publish(`${PREFIX}booked`, number, { key: "shop.mjs" });
  if (job.attempt === 1 && number % 100 === 7) throw new Error("the bank is busy");
}

// The accounts that are closed at first fail until they are opened.
async function bookIfOpen(job, effects) {
  if (await chorus.get(`${PREFIX}closed/${job.key}`)) throw new Error("the account is closed");
  await book(job, effects);
}

function keepBooks(handler, order) {
  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  const options = { ...order, concurrency: 3, leaseMs: 2_000, deadLetters: `${PREFIX}dead` };
  return chorus.work(`${PREFIX}payments`, "ledger", handler, { ...options, signal: stop.signal });
}

async function follow(count) {
  for await (const message of chorus.subscribe(`${PREFIX}bills`, { from: "start" })) {
    console.log(message.value);
    if (message.offset === count - 1) break;
  }
}

async function burst(count) {
  const client = new Chorus(SERVERS, { token: TOKEN });
  const callsFor = (_, number) => [
    client.publish(`${PREFIX}keyless`, number),
    client.publish(`${PREFIX}keyed`, number, { key: `${number % 10}` }),
    client.publish(`${PREFIX}named`, number, { idempotencyKey: `${number}` }),
    client.transaction((steps) => steps.set(`${PREFIX}burst/${number}`, 1).publish(`${PREFIX}transacted`, number)),
    client.get(`${PREFIX}burst/${number}`),
  ];
  await Promise.all(Array.from({ length: count }, callsFor).flat());
}

// Publishes one message, which loses its response, and cannot be repeated until many others have been published.
async function repeat(others) {
  let flood;
  // Nearly each message of a request has a partition to itself, and without lanes would take an entry of its own.
  async function publishOthers(_, number) {
    const topic = `${PREFIX}flood${number}`;
    await chorus.createTopic(topic, { partitions: 256 });
    for (let first = 0; first < others / 10; first += 40) {
      await Promise.all(Array.from({ length: 40 }, (_, i) => chorus.publish(topic, 1, { key: `${first + i}` })));
    }
  }
  async function lossy(url, request) {
    await flood;
    const response = await fetch(url, request);
    if (flood || !request.body) return response;
    flood = Promise.all(Array.from({ length: 10 }, publishOthers));
    throw new Error("lost");
  }
  const client = new Chorus(SERVERS, { token: TOKEN, timeoutMs: 300_000, fetch: lossy });
  await client.get(PREFIX);
  await client.publish(`${PREFIX}repeated`, 0);
}

// These two run behind a slow link, and keep the default timeout and lease.
async function backlog(count, devices) {
  const client = new Chorus(SERVERS, { token: TOKEN });
  const publish = (_, number) =>
    client.publish(`${PREFIX}readings`, `${number}`.padEnd(300), { key: `${Math.floor((number * devices) / count)}` });
  await Promise.all(Array.from({ length: count }, publish));
}

function scale() {
  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  const handler = (job, effects) => effects.publish(`${PREFIX}thumbnails`, job.json());
  const options = { concurrency: 32, deadLetters: `${PREFIX}dead`, signal: stop.signal };
  return new Chorus(SERVERS, { token: TOKEN }).work(`${PREFIX}photos`, "scaler", handler, options);
}

async function audit(count) {
  let seen = 0;
  for await (const message of chorus.subscribe(`${PREFIX}payments`, { from: "start" })) {
    console.log(message.value);
    if (++seen === count) break;
  }
}

const workers = {
  scale,
  book: () => keepBooks(book, { fifo: true }),
  "book-by-key": () => keepBooks(bookIfOpen, { orderByKey: true }),
  bill: () => work(bill),
  "bill-carelessly": () => work(billCarelessly),
};
const roles = { order, follow, audit, burst, repeat, backlog, ...workers };
const [role, ...numbers] = process.argv.slice(2);
await roles[role](...numbers.map(Number));
