// Retries, gives up and replays jobs.

import { change, consumerPath, get, reloadTopic, sameTopic } from "../lib/api.js";
import { update } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { isOrdinary, labelOf } from "./consumers.js";
import { ask } from "./dialog.js";
import { button, problemBox, toast } from "./page.js";

const REPLAYED_AT_ONCE = 100;

export class JobActions {
  /** `deadLetters` is the topic of the consumer's dead letters, if it is known. */
  constructor(page, consumer, deadLetters, onDone) {
    Object.assign(this, { page, consumer, deadLetters, onDone });
    this.path = consumerPath(consumer.topic, consumer.consumer);
    this.headers = sameTopic(consumer.topic_id);
  }

  /** What can be done with one job. `before` runs first. */
  buttonsOf(job, before = () => {}) {
    const action = (label, run) =>
      button(label, () => {
        before();
        run();
      });
    if (!this.page.access.write) return [];
    if (job.state === "dead") return [action("Replay", () => this.#replay(job))];
    return [
      job.state === "delayed" && action("Retry now", () => this.retry(job)),
      action("Give up", () => this.#giveUp(job)),
    ];
  }

  /** Ends the delay of one job, or of all. */
  async retry(job = {}) {
    try {
      const { retried } = await this.#post("retry", job);
      update(this.page.failure);
      toast(`Ended the delay of ${count(retried, "job")}.`);
      this.onDone();
    } catch (error) {
      update(this.page.failure, problemBox(error));
    }
  }

  #post(route, { partition, offset }, fields = {}) {
    return change("POST", `${this.path}/${route}`, { partition, offset, ...fields }, this.headers);
  }

  // A topic that was created again uses the same offsets, so only the letter tells two dead jobs apart.
  #postReplay(job, fields) {
    return this.#post("replay", job, { letter: job.letter, dead_letters: this.deadLetters, ...fields });
  }

  #giveUp(job) {
    const running = job.state === "running" ? " The effects of the running attempt are discarded." : "";
    const text = `It is not tried again, and waits among the dead jobs until you replay it.${running}`;
    ask(this.page, {
      title: `Give up job ${job.offset}`,
      action: "Give up",
      preview: () => ({ text, losesData: running !== "" }),
      run: async () => {
        // The server chooses the topic. The one that is shown may be a guess, and readable by others.
        await this.#post("give-up", job);
        this.onDone();
        return `Gave up job ${job.offset}.`;
      },
    });
  }

  // A replay publishes the message again, so the user must know who else gets it. `run` learns whether anyone does.
  #askToReplay(title, what, run) {
    const { topic, topic_id: id, consumer } = this.consumer;
    let others = [];
    ask(this.page, {
      title,
      action: "Replay",
      preview: async (_, signal) => {
        const { consumers } = await reloadTopic(topic, id, signal);
        others = consumers.filter((one) => isOrdinary(one) && one.consumer !== consumer).map(labelOf);
        const warning = others.length > 0 ? ` Its other consumers get that a second time: ${others.join(", ")}.` : "";
        const source = this.deadLetters ? ` from ${this.deadLetters}` : "";
        return { text: `This publishes ${what}${source} to ${topic} again.${warning}`, losesData: others.length > 0 };
      },
      run: (_, signal) => run({ all: others.length > 0 }, signal).finally(this.onDone),
    });
  }

  #replay(job) {
    this.#askToReplay(`Replay job ${job.offset}`, "its message", async (fields) => {
      const { offset } = await this.#postReplay(job, fields);
      return `Replayed job ${job.offset} as job ${offset}. If that dies too, it appears in this list.`;
    });
  }

  /** Replays the oldest `total` dead jobs. A job may die again meanwhile, so it must not go on until none is left. */
  replayAll(total) {
    const what = `the messages of ${count(total, "dead job")}`;
    this.#askToReplay("Replay all dead jobs", what, async (fields, signal) => {
      let replayed = 0;
      while (replayed < total && !signal.aborted) {
        const limit = Math.min(REPLAYED_AT_ONCE, total - replayed);
        const { jobs } = await get(`${this.path}/jobs`, { state: "dead", limit, dead_letters: this.deadLetters });
        if (jobs.length === 0) break;
        for (const job of jobs) {
          if (signal.aborted) break;
          await this.#postReplay(job, fields);
          replayed++;
        }
        toast(`Replayed ${count(replayed, "job")} so far.`);
      }
      return `Replayed ${count(replayed, "job")}.`;
    });
  }
}
