// The load of bullmq.py: node_load.mjs SYSTEM PORT CALLERS SECONDS CLIENTS, in the folder that has BullMQ.

import { createRequire } from "node:module";

const [systemName, variant] = process.argv[2].split(", ");
const [port, callers, seconds] = process.argv.slice(3, 6).map(Number);
const { Chorus } = await import(`${process.argv[6]}/javascript/src/index.js`);
const ORDER = { id: 7, note: "x".repeat(100) };

/**
 * @typedef {object} System
 * @property {() => Promise<unknown>} publish
 * @property {(count: number) => Promise<void>} work Returns once that many jobs are acknowledged.
 * @property {() => Promise<void>} [close]
 */

/** @type {Record<string, (name: string) => System>} */
const SYSTEMS = {
  Chorus(name) {
    const chorus = new Chorus(`http://127.0.0.1:${port}`);
    return {
      publish: () => chorus.publish(name, ORDER),
      work(count) {
        const stop = new AbortController();
        let done = 0;
        function handle(job) {
          if (job.json().id === ORDER.id && ++done === count) stop.abort();
        }
        return chorus.work(name, "bench", handle, { concurrency: callers, signal: stop.signal });
      },
    };
  },

  BullMQ(name) {
    const { Queue, Worker } = createRequire(`${process.cwd()}/`)("bullmq");
    const connection = { host: "127.0.0.1", port, enableAutoPipelining: variant === "pipelined" };
    const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
    let worker;
    return {
      publish: () => queue.add("order", ORDER),
      work(count) {
        let done = 0;
        worker = new Worker(name, async (job) => job.data.id, { connection, concurrency: callers });
        return new Promise((resolve) => worker.on("completed", () => ++done === count && resolve()));
      },
      async close() {
        await worker.close();
        await queue.close();
      },
    };
  },
};

/** @param {() => Promise<unknown>} run */
async function timed(run) {
  const start = performance.now();
  const before = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(before);
  return { seconds: (performance.now() - start) / 1_000, cpuUs: user + system };
}

async function measure() {
  const system = SYSTEMS[systemName](crypto.randomUUID());
  const end = performance.now() + 1_000 * seconds;
  let count = 0;
  async function publishUntilEnd() {
    for (; performance.now() < end; count++) await system.publish();
  }
  const publishing = await timed(() => Promise.all(Array.from({ length: callers }, publishUntilEnd)));
  // The rest keeps the worker from ending with a wait at an empty queue.
  const jobs = Math.ceil(0.9 * count);
  const working = await timed(() => system.work(jobs));
  await system.close?.();
  return {
    publishes: count / publishing.seconds,
    publish_cpu: publishing.cpuUs / count,
    jobs: jobs / working.seconds,
    job_cpu: working.cpuUs / jobs,
  };
}

// The first round warms up.
await measure();
console.log(JSON.stringify(await measure()));
