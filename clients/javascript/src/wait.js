// The clocks are taken to agree unless their difference changes by this much.
const JUMP_MS_MIN = 1_000;

let clockDifferenceMs = Date.now() - performance.now();
let sleptMs = 0;

/** @type {WeakMap<AbortSignal, {callbacks: Set<() => void>, listener: () => void}>} */
const listeners = new WeakMap();

const doNothing = () => {};

/**
 * Waits, but no longer than until the signal is aborted.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      stopListening();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const stopListening = onAbort(signal, end);
    if (signal?.aborted) end();
  });
}

/**
 * The pause after some failures in a row. It is random, so that clients that failed together do not return together.
 * @param {number} failures
 */
export const backoffMs = (failures) => Math.min(20 * 2 ** failures, 2_000) * (0.5 + Math.random() / 2);

/** The monotonic time, which all timeouts use. */
export const nowMs = () => performance.now();

/** A monotonic time that also passes while the machine sleeps. It cannot tell that from a clock that is set ahead. */
export function nowWithSleepMs() {
  const monotonic = performance.now();
  const jumpMs = Date.now() - monotonic - clockDifferenceMs;
  // A pause of the process between the two readings is no jump.
  if (Math.abs(jumpMs) >= JUMP_MS_MIN && performance.now() - monotonic < JUMP_MS_MIN / 10) {
    clockDifferenceMs += jumpMs;
    sleptMs += Math.max(0, jumpMs);
  }
  return monotonic + sleptMs;
}

/**
 * A timer for a time that may be postponed. Returns a function that stops it.
 * @param {() => number} leftMs
 * @param {() => void} callback
 */
export function onExpiry(leftMs, callback) {
  const start = (/** @type {number} */ ms) => setTimeout(check, Math.max(0, Math.ceil(ms)));
  function check() {
    const ms = leftMs();
    if (ms > 0) timer = start(ms);
    else callback();
  }
  let timer = start(leftMs());
  return () => clearTimeout(timer);
}

/**
 * Returns a function that removes the callback. All callbacks of a signal share one listener, because Node searches
 * all listeners to add one, and warns of more than ten.
 * @param {AbortSignal | undefined} signal
 * @param {() => void} callback
 */
export function onAbort(signal, callback) {
  if (!signal) return doNothing;
  const shared = listeners.get(signal) ?? {
    callbacks: new Set(),
    listener() {
      for (const one of shared.callbacks) one();
    },
  };
  listeners.set(signal, shared);
  if (shared.callbacks.size === 0) signal.addEventListener("abort", shared.listener);
  shared.callbacks.add(callback);
  return () => {
    shared.callbacks.delete(callback);
    if (shared.callbacks.size === 0) signal.removeEventListener("abort", shared.listener);
  };
}
