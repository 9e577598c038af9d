// admitted.mjs FOLDER NAME: uses a key and a topic with nothing but a keyring. The process must then end by itself.

import assert from "node:assert/strict";
import { fromKeyring } from "../src/node.js";

const [folder, name] = process.argv.slice(2);
const chorus = fromKeyring(folder);
const value = `ü ${crypto.randomUUID()}`;

await chorus.set(name, value);
assert.equal((await chorus.get(name)).value, value);
await chorus.publish(name, value);
for await (const message of chorus.subscribe(name, { from: "start" })) {
  if (message.value === value) break;
}
