// The README's worker in Node, for queues.py: kitchen.mjs CHECKOUT PORT HANDLERS SECONDS [fifo].
// It works on the orders that KitchenBench.cs has published, and prints its jobs a second.

const { Chorus } = await import(`${process.argv[2]}/clients/javascript/src/index.js`);
const [port, concurrency, seconds] = process.argv.slice(3).map(Number);
const [topic, options] = process.argv[6] === "fifo" ? ["orders16", { fifo: true }] : ["orders1", {}];
const chorus = new Chorus(`http://127.0.0.1:${port}`);
const WARM_UP_SECONDS = 4;

/** @param {number} seconds */
async function measure(seconds) {
  let count = 0;
  let first;
  let last;
  function handle(order, effects) {
    last = performance.now();
    first ??= last;
    count++;
    effects.set(`served/${order.partition}/${order.offset}`, order.value).publish("bills", order.value);
  }
  await chorus.work(topic, crypto.randomUUID(), handle, {
    ...options,
    concurrency,
    signal: AbortSignal.timeout(1_000 * seconds),
  });
  return (1_000 * (count - concurrency)) / (last - first);
}

await measure(WARM_UP_SECONDS);
console.log(await measure(seconds));
