export { Chorus } from "./chorus.js";
export { ChorusError, PostponeJob, RejectJob } from "./errors.js";
export { makeJob, RecordedEffects } from "./testing.js";

/** @typedef {import("./values.js").Change} Change */
/** @typedef {import("./values.js").Entry} Entry */
/** @typedef {import("./values.js").Message} Message */
/** @typedef {import("./values.js").PastChange} PastChange */
/** @typedef {import("./reading.js").Reading} Reading */
/** @typedef {import("./subscribers.js").Subscribers} Subscribers */
/** @typedef {import("./job.js").Job} Job */
/** @typedef {import("./transaction.js").Transaction} Transaction */
/** @typedef {import("./job.js").Handler} Handler */
/** @typedef {import("./work-queue.js").WorkQueue} WorkQueue */
/** @typedef {import("./work-queue.js").QueueDescription} QueueDescription */
/** @typedef {import("./work-queue.js").JobDescription} JobDescription */
