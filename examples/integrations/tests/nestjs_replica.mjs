// Runs the NestJS example, and fires its job for each line of input instead of every hour.
import { once } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { aborted } from "node:util";

import { Reports } from "../nestjs/dist/app.js";
import { app } from "../nestjs/dist/main.js";

const { SchedulerRegistry } = createRequire(new URL("../nestjs/", import.meta.url))("@nestjs/schedule");
const job = app.get(SchedulerRegistry).getCronJob("report");
job.stop();
job.addCallback(() => console.log("tick ended"));
app.useLogger({ log() {}, warn: console.warn, error: (e) => console.log(`failed: ${e.message}`) });

const variants = {
  async "outlast SIGTERM"(handle) {
    const terminated = once(process, "SIGTERM");
    console.log("started");
    await terminated;
    await setTimeout(1000); // A process that does not wait for its job exits in this time.
    handle.check();
    console.log("finished");
  },
  async "run until lost"(handle) {
    console.log("started");
    await aborted(handle.signal, handle);
  },
};

console.log("ready");
for await (const line of createInterface({ input: process.stdin })) {
  if (line in variants) app.get(Reports).send = variants[line];
  void job.fireOnTick();
}
