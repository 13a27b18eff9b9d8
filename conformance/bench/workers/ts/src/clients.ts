// The interfaces of the TypeScript worker.
import { on, once } from "node:events";
import { Agent, request } from "node:http";

import { Etcd3 } from "etcd3";
import { Redis } from "ioredis";
import { Mutex } from "redis-semaphore";

import { createClient } from "../../../../../sdk-ts/dist/esm/index.js";

const PERMITS = 1000;

export interface Request {
  readonly operation: string;
  readonly name: string;
  /** As many names below `name` as the request's size. */
  readonly children: readonly string[];
}

export interface Watch {
  nextGrant(): Promise<unknown>;
  stop(): Promise<unknown>;
}

/** One instance of an interface. It has the optional methods that its operations need. */
export interface Client {
  /** Calls `body` under the kind of lock that the operation needs. */
  using(r: Request, name: string, body: () => Promise<void>): Promise<void>;
  /** Acquires such a lock until the client is closed. */
  keep?(r: Request, name: string): Promise<void>;
  watch?(name: string): Promise<Watch>;
  /** Lists the locks below `prefix`. */
  count?(prefix: string): Promise<number>;
  close(): Promise<void> | void;
}

function sdk(endpoints: string[], cached = false): Client {
  const client = createClient({ endpoints });
  const kept: unknown[] = [];
  const lock = (r: Request, name: string) => {
    switch (r.operation) {
      case "reentry":
        return client.reentrantLock(name);
      case "shared":
        return client.lock(name).shared();
      case "multi":
        return client.lockAll(r.children);
      case "semaphore":
        return client.semaphore(name, { permits: PERMITS });
      default:
        return cached ? client.lock(name, { cached }) : client.lock(name);
    }
  };
  return {
    async using(r, name, body) {
      if (r.operation !== "election") {
        await lock(r, name).using(body);
        return;
      }
      const election = client.election(name);
      await election.campaign("candidate");
      await body();
      await election.resign();
    },
    async keep(r, name) {
      kept.push(await lock(r, name).acquire());
    },
    async watch(name) {
      const events = client.watch(name);
      await events.next();
      const nextGrant = async () => {
        for (;;) {
          const { done, value } = await events.next();
          if (done) throw new Error("the watch ended");
          if (value.kind === "GRANTED") return;
        }
      };
      return { nextGrant, stop: () => events.return() };
    },
    async count(prefix) {
      let locks = 0;
      for await (const { name } of client.listLocks(prefix)) if (name !== prefix) locks++;
      return locks;
    },
    close: () => client.close({ release: true }),
  };
}

interface AcquireResponse {
  outcome: string;
  sessionId: string;
  grant: { id: string };
}

function http(endpoints: string[]): Client {
  const agent = new Agent({ keepAlive: true });
  const { hostname, port } = new URL(endpoints[0]!);
  const options = { agent, hostname, port, method: "POST", headers: { "content-type": "application/json" } };
  const call = (method: string, body: object) =>
    new Promise<string>((resolve, reject) => {
      request({ ...options, path: `/holdfast.v1.LockService/${method}` }, (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (chunk: string) => (text += chunk)).on("error", reject);
        response.on("end", () => (response.statusCode === 200 ? resolve(text) : reject(new Error(text))));
      }).on("error", reject).end(JSON.stringify(body));
    });
  return {
    async using(_, name, body) {
      const { outcome, sessionId, grant } = JSON.parse(await call("Acquire", { name })) as AcquireResponse;
      if (outcome !== "OUTCOME_GRANTED") throw new Error(`${name}: ${outcome}`);
      await body();
      await call("Release", { grantId: grant.id, sessionId });
    },
    close: () => agent.destroy(),
  };
}

function etcd3(endpoints: string[]): Client {
  const client = new Etcd3({ hosts: endpoints });
  return {
    async using(r, name, body) {
      if (r.operation !== "election") {
        await client.lock(name).do(body);
        return;
      }
      const campaign = client.election(name).campaign("candidate");
      await once(campaign, "elected");
      await body();
      await campaign.resign();
    },
    async watch(name) {
      const watcher = await client.watch().key(name).only("put").create();
      const puts = on(watcher, "put");
      return { nextGrant: () => puts.next(), stop: () => watcher.cancel() };
    },
    count: async (prefix) => (await client.getAll().prefix(`${prefix}/`).exec()).kvs.length,
    close: () => client.close(),
  };
}

/** A waiter polls every 10 ms, which is the library's default. */
function redisSemaphore(endpoints: string[]): Client {
  const redis = new Redis(`redis://${endpoints[0]}`);
  return {
    async using(_, name, body) {
      const mutex = new Mutex(redis, name, { acquireTimeout: 60_000 });
      await mutex.acquire();
      await body();
      await mutex.release();
    },
    close: () => redis.disconnect(),
  };
}

export const flavors: Record<string, (endpoints: string[]) => Client> = {
  SDK: sdk,
  cached: (endpoints) => sdk(endpoints, true),
  HTTP: http,
  etcd3,
  "redis-semaphore": redisSemaphore,
};
