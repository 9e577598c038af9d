// The JavaScript client: node javascript.mjs INDEX_JS

import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const { Chorus, ChorusError, PostponeJob, RejectJob } = await import(pathToFileURL(process.argv[2]).href);

const messageOf = ({ partition, offset, key, value, time, cursor }) => ({
  partition,
  offset,
  key: key ?? null,
  value,
  time,
  cursor,
});

const changeOf = ({ key, value, index, version, time, writer, cursor }) => ({
  key,
  value: value ?? null,
  index: index ?? version,
  time,
  writer,
  cursor,
});

const jobOf = ({ state, offset, attempt, error }) => ({ state, offset, attempt, error });

// A time that a Date holds exactly is passed as one, as most programs do.
const momentOf = (text) => (/:\d\d\.\d{3}Z$/.test(text) && Date.parse(text) ? new Date(text) : text);

async function take(stream, count) {
  const items = [];
  for await (const item of stream) {
    if (items.push(item) === count) break;
  }
  return items;
}

const operations = {
  get: async (chorus, { key, at }) => (await chorus.get(key, { at: momentOf(at) }))?.value,
  version: async (chorus, { key }) => (await chorus.get(key)).version,
  list: (chorus, { prefix }) => Array.fromAsync(chorus.list(prefix), ({ key, value }) => [key, value]),
  set: (chorus, { key, value, ttl_seconds }) => chorus.set(key, value, { ttl: ttl_seconds && `${ttl_seconds}s` }),
  async set_with(chorus, { key, value, options }) {
    try {
      await chorus.set(key, value, options);
    } catch (error) {
      // In any other call, a TypeError is a fault of the adapter.
      throw error instanceof TypeError ? new RangeError(error.message, { cause: error }) : error;
    }
  },
  replace: (chorus, { key, value, version }) =>
    operations.transaction(chorus, { versions: { [key]: version }, sets: { [key]: value } }),
  delete: (chorus, { key }) => chorus.delete(key),

  async transaction(chorus, { absent, versions, sets, deletes, messages, cancels, idempotency_key }) {
    const build = (steps) => {
      for (const key of absent ?? []) steps.ifAbsent(key);
      for (const [key, version] of Object.entries(versions ?? {})) steps.ifVersion(key, version);
      for (const [key, value] of Object.entries(sets ?? {})) steps.set(key, value);
      for (const key of deletes ?? []) steps.delete(key);
      for (const [topic, value] of Object.entries(messages ?? {})) steps.publish(topic, value);
      for (const [topic, name] of Object.entries(cancels ?? {})) steps.cancelTimer(topic, name);
    };
    await chorus.transaction(build, { idempotencyKey: idempotency_key });
  },

  history: (chorus, { prefix, from_, to }) =>
    Array.fromAsync(chorus.history(prefix, { isPrefix: true, from: momentOf(from_), to: momentOf(to) }), changeOf),
  watch: async (chorus, { prefix, cursor, count }) =>
    (await take(chorus.watch(prefix, { from: cursor }), count)).map(changeOf),
  watch_until_outage: (_, { prefix }, access) =>
    new Promise((resolve, reject) => {
      const stop = new AbortController();
      const onError = (error) => {
        resolve(error.message);
        stop.abort();
      };
      take(connect(access, { onError }).watch(prefix, { signal: stop.signal }), 1).catch(reject);
    }),
  create_topic: (chorus, { topic, partitions, compact }) => chorus.createTopic(topic, { partitions, compact }),

  async publish(chorus, { topic, values, key, idempotency_key }) {
    const publish = (value) => chorus.publish(topic, value, { key, idempotencyKey: idempotency_key });
    // Only the calls for one key keep their order.
    if (key !== undefined) await Promise.all(values.map(publish));
    else for (const value of values) await publish(value);
  },

  read: (chorus, { topic, from_, to }) =>
    Array.fromAsync(chorus.read(topic, { from: momentOf(from_), to: momentOf(to) }), messageOf),
  subscribe: async (chorus, { topic, key, cursor, count }) =>
    (await take(chorus.subscribe(topic, { keys: key, from: cursor }), count)).map(messageOf),

  async work(chorus, { topic, consumer, count, results, order }) {
    const stop = new AbortController();
    const finished = new Set();
    const handle = (job, effects) => {
      if (results) effects.publish(results, job.value);
      if (job.value.startsWith("flaky") && job.attempt === 1) throw new Error("flaky");
      if (finished.add(`${job.partition}/${job.offset}`).size === count) stop.abort();
      if (/^(later|last)/.test(job.value)) stop.abort();
      if (job.value.startsWith("later")) throw new PostponeJob("1h");
      if (job.value.startsWith("bad")) throw new RejectJob("bad");
    };
    const options = { concurrency: 4, orderByKey: order === "key", fifo: order === "fifo", signal: stop.signal };
    await chorus.work(topic, consumer, handle, options);
  },

  async queue(chorus, { topic, consumer }) {
    const { dead, longestBacklogs, pausedKeys } = await chorus.queue(topic, consumer).describe();
    const countsOf = (keys) => Object.fromEntries(keys.map(({ key, jobs }) => [key, jobs]));
    return { dead, longest: countsOf(longestBacklogs), paused: countsOf(pausedKeys) };
  },
  jobs: async (chorus, { topic, consumer }) => (await chorus.queue(topic, consumer).jobs()).map(jobOf),
  retry: (chorus, { topic, consumer, offset }) => chorus.queue(topic, consumer).retry({ offset }),
  give_up: (chorus, { topic, consumer, offset }) => chorus.queue(topic, consumer).giveUp({ offset }),
  replay: (chorus, { topic, consumer, offset }) => chorus.queue(topic, consumer).replay({ offset }),
  discard: (chorus, { topic, consumer, offset }) => chorus.queue(topic, consumer).discard({ offset }),
  pause: (chorus, { topic, consumer, key }) =>
    key === undefined ? chorus.queue(topic, consumer).pause() : chorus.queue(topic, consumer).pauseKey(key),
  resume: (chorus, { topic, consumer, key }) =>
    key === undefined ? chorus.queue(topic, consumer).resume() : chorus.queue(topic, consumer).resumeKey(key),
  purge_key: (chorus, { topic, consumer, key, discard }) => chorus.queue(topic, consumer).purgeKey(key, { discard }),
  set_jobs_per_key: (chorus, { topic, consumer, count }) => chorus.queue(topic, consumer).setJobsPerKey(count),

  schedule: (chorus, { topic, value, name, at, idempotency_key }) =>
    chorus.schedule(topic, value, { name, at: momentOf(at), idempotencyKey: idempotency_key }),
  cancel_timer: (chorus, { topic, name }) => chorus.cancelTimer(topic, name),
};

const clients = new Map();

function connect(access, options) {
  const urls = access.http.map((address) => `http://${address}`);
  return new Chorus(urls, { token: access.token ?? undefined, timeoutMs: 100_000, ...options });
}

const clientOf = (access) => clients.getOrInsertComputed(JSON.stringify(access), () => connect(access));

async function replyTo(request) {
  const unread = new Set(Object.keys(request.arguments));
  const noteRead = (target, name) => {
    unread.delete(name);
    return target[name];
  };
  try {
    const values = new Proxy(request.arguments, { get: noteRead });
    const result = await operations[request.operation](clientOf(request.access), values, request.access);
    return unread.size > 0 ? { crash: `it has ignored ${[...unread]}` } : { result };
  } catch (error) {
    if (error instanceof RangeError) return { refusal: { code: "invalid_argument", message: error.message } };
    if (!(error instanceof ChorusError)) return { crash: error.stack };
    return { refusal: { code: error.maybeApplied ? "outcome_unknown" : error.code, message: error.message } };
  }
}

console.log(JSON.stringify({ id: 0, result: Object.keys(operations) }));
for await (const line of createInterface(process.stdin)) {
  const request = JSON.parse(line);
  replyTo(request).then((reply) => console.log(JSON.stringify({ id: request.id, ...reply })));
}
process.exit();
