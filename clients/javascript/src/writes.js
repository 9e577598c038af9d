// Sends writes so that each is applied once, and gives each call in a batch its own outcome.

import { ChorusError, hasCode, isOutage } from "./errors.js";
import { randomName } from "./values.js";

/** @import { Item } from "./batcher.js" */
/** @import { Request, Servers } from "./servers.js" */
/** @import { Fields } from "./values.js" */

/** @typedef {Item & {receipt: string, effects: Fields}} Acknowledgement */

/**
 * @param {Servers} servers
 * @param {Request} request
 */
export async function writeOnce(servers, request, idempotencyKey = randomName()) {
  // A null would become the same key for all calls.
  if (typeof idempotencyKey !== "string") throw new TypeError("idempotencyKey must be a string");
  const headers = { "Idempotency-Key": encodeURIComponent(idempotencyKey) };
  return (await servers.send({ ...request, headers })).json;
}

/**
 * Returns the place of each message.
 *
 * If a batch is refused, its messages are sent one by one, so that only the bad ones fail. They then have new
 * idempotency keys, so this is done only with those that certainly are not in the topic.
 * @param {Servers} servers
 * @param {string} path
 * @param {Item[]} messages
 * @returns {Promise<(Fields | Promise<Fields>)[]>}
 */
export async function publishTogether(servers, path, messages) {
  try {
    return await writeOnce(servers, { path, body: `[${messages.map((message) => message.json).join()}]` });
  } catch (error) {
    if (messages.length === 1 || !(error instanceof ChorusError) || isOutage(error)) throw error;
    const { partial, places } = error.problem;
    // A copy whose response was lost has had the same content, and was refused too.
    if (!partial && hasCode(error, "bad_request", "too_large", "no_key")) error.maybeApplied = false;
    if (partial && !places) error.maybeApplied = true;
    return messages.map(async (message, index) => {
      if (places?.[index]) return places[index];
      if (error.maybeApplied) throw error;
      return (await publishTogether(servers, path, [message]))[0];
    });
  }
}

/**
 * A transaction checks all conditions before its first write, and cancels timers before it sets any. So two jobs that
 * use the same key or timer must not share one.
 * @param {string} receipt
 * @param {Fields} effects
 * @returns {Acknowledgement}
 */
export function acknowledgementOf(receipt, effects) {
  /** @type {Fields[]} */
  const conditions = effects.if;
  const keys = [...conditions.map((condition) => condition.key), ...Object.keys(effects.set), ...effects.delete];
  const messages = [...effects.cancel, ...effects.publish];
  const steps = keys.length + messages.length;
  if (steps === 0) return { receipt, effects: {}, json: "", steps: 1 };
  const timers = messages.flatMap((message) => message.timer ?? []);
  return { receipt, effects, json: JSON.stringify(effects), steps, names: [...keys, ...timers] };
}

/**
 * If a batch is refused, each job is acknowledged alone. That is always safe, because a receipt is valid only once.
 * @param {Servers} servers
 * @param {string} path
 * @param {Acknowledgement[]} jobs
 * @returns {Promise<unknown[]>}
 */
export async function acknowledgeTogether(servers, path, jobs) {
  /** @type {Fields} */
  const body = { receipts: jobs.map((job) => job.receipt) };
  for (const { effects } of jobs) {
    for (const [name, steps] of Object.entries(effects)) {
      if (Array.isArray(steps)) body[name] = (body[name] ?? []).concat(steps);
      // Without a prototype, "__proto__" is a key like any other.
      else body[name] = Object.assign(body[name] ?? Object.create(null), steps);
    }
  }
  try {
    await servers.send({ path, body: JSON.stringify(body) });
    return [];
  } catch (error) {
    if (jobs.length === 1 || isOutage(error)) throw error;
    return jobs.map((job) => acknowledgeTogether(servers, path, [job]));
  }
}
