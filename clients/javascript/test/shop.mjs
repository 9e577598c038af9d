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

async function follow(count) {
  for await (const message of chorus.subscribe(`${PREFIX}bills`, { from: "start" })) {
    console.log(message.value);
    if (message.offset === count - 1) break;
  }
}

const roles = { order, follow, bill: () => work(bill), "bill-carelessly": () => work(billCarelessly) };
const [role, ...numbers] = process.argv.slice(2);
await roles[role](...numbers.map(Number));
