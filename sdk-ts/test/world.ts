/** A complete client on a virtual clock, connected to an in-memory server. */
import { once } from "node:events";

import { createRouterTransport } from "@connectrpc/connect";

import { Client } from "../src/client.js";
import { Core } from "../src/core.js";
import { type ExecuteRequest, type ExecuteResponse, LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { SessionEventKind, SessionService } from "../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import type { AcquireOptions, Handle } from "../src/index.js";
import { nodePlatform } from "../src/node.js";
import { configOf } from "../src/options.js";
import type { Platform } from "../src/platform.js";
import { CLUSTER, granted, results, settle } from "./fakes.js";

export type Results = Parameters<typeof results>;

/** A client under test. Its server grants every acquire immediately unless the test overrides it. */
export class World {
  now = 0;
  /** The duration of each successive `OpenSession` call, in milliseconds. */
  readonly took: number[] = [];
  /** Sessions that were closed, and whether they were abandoned. */
  readonly closed: [bigint, boolean][] = [];
  /** The operations received, in order, as keys such as "acquire a" or "cancel". */
  readonly asked: string[] = [];
  /** The lock names of unreleased grants, by grant ID. */
  readonly held = new Map<bigint, string>();
  /** For an operation key, a replacement result or a callback to run before the default behaviour. */
  readonly answers = new Map<string, Results[number] | (() => void)>();
  /** For an operation kind, a promise that delays the response. */
  readonly slow = new Map<string, Promise<void>>();
  /** Makes event streams end before their first message. */
  mute = false;
  sessions = 0;
  renewals = 0;
  #grants = 0n;
  readonly #events: object[] = [];
  #told: () => void = () => undefined;

  readonly #wire = createRouterTransport(({ service }) => {
    service(SessionService, {
      openSession: () => {
        this.now += this.took.shift() ?? 0;
        return {
          sessionId: BigInt(++this.sessions),
          ttl: { seconds: 3n },
          deadlines: { sessionMs: 4000n },
          stamp: { index: 1n, timeMs: 1000n },
          cluster: CLUSTER,
        };
      },
      renewSession: () => {
        this.renewals++;
        const timeMs = 1000n + BigInt(this.now);
        return { cluster: CLUSTER, stamp: { index: 1n, timeMs }, deadlines: { sessionMs: timeMs + 3000n } };
      },
      closeSession: ({ sessionId, abandon }) => {
        this.closed.push([sessionId, abandon]);
        return { cluster: CLUSTER };
      },
      events: (_, { signal }) => this.#stream(signal),
    });
    service(LockService, {
      execute: async (request) => {
        const answer = this.#execute(request);
        for (const { operation } of request.operations) await this.slow.get(String(operation.case));
        return answer;
      },
    });
  });
  readonly #platform: Platform = {
    ...nodePlatform(),
    clock: () => this.now,
    connect: () => ({
      transport: () => this.#wire,
      connected: () => Promise.resolve(),
      redial: () => undefined,
      close: () => undefined,
    }),
  };
  readonly core = new Core(configOf({ endpoints: "one:1", ttlMs: 3000 }), this.#platform);
  readonly client = new Client(this.core);

  async *#stream(signal: AbortSignal): AsyncGenerator<object> {
    if (this.mute) return;
    yield { cluster: CLUSTER };
    while (!signal.aborted) {
      yield* this.#events.splice(0);
      await Promise.race([once(signal, "abort"), new Promise<void>((told) => (this.#told = told))]);
    }
  }

  #execute({ operations }: ExecuteRequest): ExecuteResponse {
    return results(
      ...operations.map(({ operation }): Results[number] => {
        const { case: what, value } = operation;
        let about = "";
        if (what === "acquire") about = value.claims[0]!.name;
        else if (what === "release") about = this.held.get(value.grantId) ?? "nothing";
        const asked = about === "" ? String(what) : `${what} ${about}`;
        this.asked.push(asked);
        const answer = this.answers.get(asked);
        if (typeof answer === "function") answer();
        else if (answer !== undefined) return answer;
        if (what === "release") this.held.delete(value.grantId);
        if (what === "cancel") return [what, { outcome: Outcome.CANCELLED }];
        if (what !== "acquire") return [what, {}];
        this.held.set(++this.#grants, about);
        return [what, granted(this.#grants)];
      }),
    );
  }

  acquire(name: string, options?: AcquireOptions): Promise<Handle> {
    return this.client.lock(name).acquire(options);
  }

  /** Ends a handle's grant and delivers the LOST event. */
  async end(handle: Handle, ended = EndReason.REVOKED): Promise<void> {
    this.held.delete(handle.grantId);
    this.#events.push({ kind: SessionEventKind.LOST, grant: { id: handle.grantId }, ended });
    this.#told();
    await settle();
  }
}
