/** A complete client on a virtual clock, connected to an in-memory server. */
import { aborted } from "node:util";

import type { ConnectRouter } from "@connectrpc/connect";

import { NodeClient } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { type ClientOptions, resolveConfig } from "../../src/api/options.js";
import { type ExecuteRequest, type ExecuteResponse, LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { SessionEventKind, SessionService } from "../../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import type { AcquireOptions, Handle } from "../../src/index.js";
import { routedPlatform } from "./fake_client.js";
import { CLUSTER, granted, results } from "./session_fixture.js";
import { settle, SuspendableClock } from "./virtual_time.js";

export type Results = Parameters<typeof results>;

/** A client under test. Its server grants every acquire immediately unless the test overrides it. */
export class ClientFixture extends SuspendableClock {
  /** The duration of each successive `OpenSession` call, in milliseconds. */
  readonly openDelays: number[] = [];
  /** Sessions that were closed, and whether they were abandoned. */
  readonly closed: [bigint, boolean][] = [];
  /** The operations received, in order, as keys such as "acquire a" or "cancel". */
  readonly requests: string[] = [];
  /** The lock names of unreleased grants, by grant ID. */
  readonly held = new Map<bigint, string>();
  /** For an operation key, a replacement result or a callback to run before the default behaviour. */
  readonly overrides = new Map<string, Results[number] | (() => void)>();
  /** For an operation kind, a promise that delays the response. */
  readonly responseGates = new Map<string, Promise<void>>();
  /** Makes event streams end before their first message. */
  streamsFail = false;
  sessions = 0;
  renewals = 0;
  #lastGrantId = 0n;
  readonly #events: object[] = [];
  #wakeStream: () => void = () => undefined;

  readonly #routes = ({ service }: ConnectRouter): void => {
    service(SessionService, {
      openSession: () => {
        this.now += this.openDelays.shift() ?? 0;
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
        const timeMs = 1000n + BigInt(Math.floor(this.now));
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
        const response = this.#execute(request);
        for (const { operation } of request.operations) await this.responseGates.get(String(operation.case));
        return response;
      },
    });
  };
  readonly core: Core;
  readonly client: NodeClient;
  readonly warnings: string[] = [];

  constructor(options: Partial<ClientOptions> = {}) {
    super();
    const platform = { ...routedPlatform(this.#routes), clock: () => this.now };
    const logger = { warn: (message: string) => void this.warnings.push(message) };
    this.core = new Core(resolveConfig({ endpoints: "one:1", ttlMs: 3000, logger, ...options }), platform);
    this.client = new NodeClient(this.core);
    this.warnings.length = 0; // the TTL is short
  }

  async *#stream(signal: AbortSignal): AsyncGenerator<object> {
    if (this.streamsFail) return;
    yield { cluster: CLUSTER };
    while (!signal.aborted) {
      yield* this.#events.splice(0);
      await Promise.race([aborted(signal, signal), new Promise<void>((resolve) => (this.#wakeStream = resolve))]);
    }
  }

  #execute({ operations }: ExecuteRequest): ExecuteResponse {
    return results(
      ...operations.map(({ operation }): Results[number] => {
        const { case: kind, value } = operation;
        let subject = "";
        if (kind === "acquire") subject = value.claims[0]!.name;
        else if (kind === "release") subject = this.held.get(value.grantId) ?? "nothing";
        const key = subject === "" ? String(kind) : `${kind} ${subject}`;
        this.requests.push(key);
        const response = this.overrides.get(key);
        if (typeof response === "function") response();
        else if (response !== undefined) return response;
        if (kind === "release") this.held.delete(value.grantId);
        if (kind === "cancel") return [kind, { outcome: Outcome.CANCELLED }];
        if (kind !== "acquire") return [kind, {}];
        this.held.set(++this.#lastGrantId, subject);
        return [kind, granted(this.#lastGrantId)];
      }),
    );
  }

  acquire(name: string, options?: AcquireOptions): Promise<Handle> {
    return this.client.lock(name).acquire(options);
  }

  /** Ends a handle's grant and delivers the LOST event. */
  async emitLoss(handle: Handle, ended = EndReason.REVOKED): Promise<void> {
    this.held.delete(handle.grantId);
    this.#events.push({ kind: SessionEventKind.LOST, grant: { id: handle.grantId }, ended });
    this.#wakeStream();
    await settle();
  }
}
