// The TypeScript worker of `make bench`. ../../README.md defines its protocol.
import { createInterface } from "node:readline";

import { type Client, flavors, type Request } from "./clients.js";

/** Callers that acquire the locks of a close. */
const FILLERS = 32;

const connect = () => flavors[process.argv[2]!]!(process.argv[3]!.split(","));
const nothing = () => Promise.resolve();
const times = <T>(n: number, start: (i: number) => Promise<T>) => Promise.all(Array.from({ length: n }, (_, i) => start(i)));

/** Times callers that each take steps until the window ends, and at least one. Returns the reply. */
async function repeat(windowMs: number, callers: number, step: (caller: number) => Promise<void> | void): Promise<string> {
  let steps = 0;
  const before = process.cpuUsage();
  const start = performance.now();
  await times(callers, async (caller) => {
    do {
      await step(caller);
      steps++;
    } while (performance.now() - start < windowMs);
  });
  const elapsedMs = performance.now() - start;
  const { user, system } = process.cpuUsage(before);
  return `${steps} ${Math.round(elapsedMs * 1e6)} ${(user + system) * 1000}`;
}

async function run(r: Request, windowMs: number, client: Client, cleanups: (() => unknown)[]): Promise<string> {
  const size = r.children.length;
  const cycle = (c = client, name = r.name) => c.using(r, name, nothing);
  const another = async () => {
    const other = connect();
    cleanups.push(() => other.close());
    await cycle(other);
    return other;
  };
  switch (r.operation) {
    case "lock":
      return await repeat(windowMs, size, (i) => cycle(client, r.children[i]));
    case "hot":
      return await repeat(windowMs, size, () => cycle());
    case "handoff":
    case "election": {
      const others = await times(size, another);
      return await repeat(windowMs, size, (i) => cycle(others[i]));
    }
    case "reentry": {
      let reply = "";
      const enter = async (depth: number): Promise<void> => {
        if (depth > 0) await client.using(r, r.name, () => enter(depth - 1));
        else reply = await repeat(windowMs, 1, () => cycle());
      };
      await enter(size);
      return reply;
    }
    case "shared":
    case "semaphore": {
      const other = await another();
      await times(size, () => other.keep!(r, r.name));
      return await repeat(windowMs, 1, () => cycle());
    }
    case "multi":
      return await repeat(windowMs, 1, () => cycle());
    case "watch": {
      const watches = await times(size, () => client.watch!(r.name));
      cleanups.push(...watches.map((watch) => () => watch.stop()));
      const notified = async () => {
        for (const watch of watches) await watch.nextGrant();
      };
      return await repeat(windowMs, 1, () => client.using(r, r.name, notified));
    }
    case "list":
      return await repeat(windowMs, 1, async () => {
        const locks = await client.count!(r.name);
        if (locks !== size) throw new Error(`listed ${locks} locks, want ${size}`);
      });
    case "close": {
      const other = connect();
      await times(FILLERS, async (first) => {
        for (let i = first; i < size; i += FILLERS) await other.keep!(r, r.children[i]!);
      });
      return await repeat(0, 1, () => other.close());
    }
    default:
      throw new Error(`unknown operation ${r.operation}`);
  }
}

let kept = connect();
for await (const line of createInterface({ input: process.stdin })) {
  const [operation = "", size, windowMs, name = ""] = line.split(" ");
  if (operation === "reconnect") {
    await kept.close();
    kept = connect();
    console.log("0 0 0");
    continue;
  }
  const children = Array.from({ length: Number(size) }, (_, i) => `${name}/${i}`);
  const cleanups: (() => unknown)[] = [];
  const reply = await run({ operation, name, children }, Number(windowMs), kept, cleanups);
  for (const cleanup of cleanups) await cleanup();
  console.log(reply);
}
await kept.close();
