/** A client of a real server whose clock stands still, so that no test of the cache depends on the machine's speed. */
import type { TestContext } from "node:test";

import { NodeClient } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { resolveConfig } from "../../src/api/options.js";
import { type Client, createClient, type Lock, type LockInfo } from "../../src/index.js";
import { nodePlatform } from "../../src/platform/node.js";
import { eventually, PATIENT, uniqueName } from "./server.js";

export class CacheFixture {
  now = 0;
  hits = 0;
  recalls = 0;
  losses = 0;
  readonly name = uniqueName();
  readonly client: NodeClient;
  /** A cached, exclusive lock of `client` on `name`. */
  readonly lock: Lock;
  /** Stands for another process. Its clock stands still too, so it repeats a request for as long as a recall takes. */
  readonly other: Client;
  /** Reads the server's state. */
  readonly reader: Client;

  constructor(t: TestContext, endpoints: string) {
    const telemetry = {
      acquire: () => ({ end: () => undefined }),
      lost: () => this.losses++,
      released: () => undefined,
      cacheHit: () => this.hits++,
      cacheRecall: () => this.recalls++,
    };
    const config = { endpoints, ...PATIENT, logger: { warn: () => undefined } };
    this.client = new NodeClient(new Core(resolveConfig({ ...config, telemetry }), { ...nodePlatform(), clock: () => this.now }));
    this.other = new NodeClient(new Core(resolveConfig(config), { ...nodePlatform(), clock: () => 0 }));
    this.reader = createClient(config);
    this.lock = this.client.lock(this.name, { cached: true });
    t.after(() => Promise.all([this.client, this.other, this.reader].map((client) => client.close({ release: true }))));
  }

  /** Uses a lock once, and returns the ID of its grant. */
  cycle(lock = this.lock): Promise<bigint> {
    return lock.using((handle) => handle.grantId);
  }

  read(name = this.name): Promise<LockInfo> {
    return this.reader.getLock(name);
  }

  /** Returns whether each holder's grant is marked as cached. */
  async marks(name = this.name): Promise<boolean[]> {
    return (await this.read(name)).holders.map((holder) => holder.grant.cached);
  }

  async untilFree(name = this.name): Promise<void> {
    await eventually(async () => (await this.read(name)).holdersTotal === 0);
  }
}
