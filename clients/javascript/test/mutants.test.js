// The model must find a deliberate bug against each invariant of docs/design/http-clients.md.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const MUTANTS = [
  {
    name: "an upload gets no time for its size",
    file: "link.js",
    change: ["this.isLarge ? bytes : 0", "0"],
    tests: "no call fails",
    failure: "slow is not dead",
  },
  {
    name: "characters count as bytes",
    file: "bodies.js",
    change: ["encoder.encode(text).length : text.length", "text.length : text.length"],
    tests: "an upload may take minutes",
    failure: "slow is not dead",
  },
  {
    name: "a worker takes all that it has room for",
    file: "intake.js",
    change: ["this.#targetMs * FIRST_BYTES_PER_MS", "4 << 20"],
    tests: "a worker's jobs",
    failure: "no job loses an attempt",
  },
  {
    name: "any trickle counts as progress",
    file: "link.js",
    change: ["bytes / BYTES_PER_MS_MIN", "bytes * 1_000"],
    tests: "dead is found",
    failure: "dead is found quickly, and not",
  },
  {
    name: "a call expires alone while its batch is repeated",
    file: "lanes.js",
    change: ["call.isSent || call.endsWithRequest", "call.endsWithRequest"],
    tests: "dead is found",
    failure: "seed \\d+: (a reported failure is final|maybeApplied says)",
  },
  {
    name: "timeouts follow the wall clock",
    file: "wait.js",
    change: ["nowMs = () => performance.now()", "nowMs = () => nowWithSleepMs()"],
    tests: "the wall clock",
    failure: "seed \\d+: the wall clock ends no call",
  },
  {
    name: "a write is repeated after a sleep",
    file: "retries.js",
    change: ["this.#isWrite ? nowWithSleepMs : nowMs", "nowMs"],
    tests: "the wall clock",
    failure: "no copy is sent too late",
  },
  {
    name: "a transaction has another key when it goes on alone",
    file: "shared-calls.js",
    change: ['"Idempotency-Key": key', '"Idempotency-Key": randomKey()'],
    tests: "each read and transaction",
    failure: "nothing doubles",
  },
  {
    name: "a transaction forgets that its batch may have arrived",
    file: "retries.js",
    change: ["copy.mayHaveArrived = this.mayHaveArrived", ""],
    tests: "each read and transaction",
    failure: "a clear failure is not stored",
  },
  {
    name: "the refusal of a batch fails its calls",
    file: "shared-calls.js",
    change: ["!(error instanceof ChorusError) ||", "!isOutage(error) ||"],
    tests: "each read and transaction",
    failure: "a sound call does not fail",
  },
  {
    name: "a call takes the result of another",
    file: "shared-calls.js",
    change: ["results[index]", "results[0]"],
    tests: "each read and transaction",
    failure: "a read gets its own key|a read is not older|a write is applied|a sound call",
  },
];

for (const { name, file, change, tests, failure } of MUTANTS) {
  test(`the model finds that ${name}`, (t) => {
    const copy = mkdtempSync(join(tmpdir(), "chorus-mutant-"));
    t.after(() => rmSync(copy, { recursive: true }));
    for (const part of ["src", "test", "package.json"]) {
      cpSync(new URL(`../${part}`, import.meta.url), join(copy, part), { recursive: true });
    }
    const path = join(copy, "src", file);
    const source = readFileSync(path, "utf8");
    assert.ok(source.includes(change[0]), `${file} has changed; adapt this mutant`);
    writeFileSync(path, source.replace(...change));
    // It runs the usual seeds, and reports on its own.
    const { CHORUS_SEEDS, CHORUS_FIRST_SEED, NODE_TEST_CONTEXT, ...env } = process.env;
    const model = tests === "each read and transaction" ? "test/keys.test.js" : "test/link.test.js";
    const options = [`--test-name-pattern=${tests}`, "--test-reporter=spec", model];
    const { stdout } = spawnSync(process.execPath, options, { cwd: copy, env, encoding: "utf8" });
    assert.match(stdout, new RegExp(`Error: .*(${failure})`));
  });
}
