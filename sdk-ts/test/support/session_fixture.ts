/** A session on a virtual clock with a scripted server, and builders for responses. */
import { clone, create } from "@bufbuild/protobuf";

import type { HoldfastError } from "../../src/errors.js";
import {
  type AcquireResponse,
  AcquireResponseSchema,
  type ExecuteRequest,
  ExecuteRequestSchema,
  type ExecuteResponse,
  ExecuteResponseSchema,
  GetLockResponseSchema,
  type OperationResult,
  OperationResultSchema,
} from "../../src/gen/holdfast/v1/lock_pb.js";
import {
  CloseSessionResponseSchema,
  EventsResponseSchema,
  OpenSessionResponseSchema,
  SessionEventKind,
} from "../../src/gen/holdfast/v1/session_pb.js";
import { ClusterRefSchema, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { durationToProto, modeToProto } from "../../src/protoconv.js";
import { acquireOp, type AcquireParams } from "../../src/session/requests.js";
import { Session } from "../../src/session/session.js";
import type { Hold, Op } from "../../src/session/state.js";
import type { CallPolicy } from "../../src/transport/policy.js";
import { Throttle } from "../../src/transport/throttle.js";
import type { Timing } from "../../src/transport/transport.js";
import type { Mode } from "../../src/types.js";
import { settle, SuspendableClock, time } from "./virtual_time.js";

export const CLUSTER = create(ClusterRefSchema, { clusterId: "c", epoch: 1 });

type Responder = (request: ExecuteRequest) => ExecuteResponse | HoldfastError;

/** Records a session's calls and responds as the test directs. */
class ScriptedServer {
  lastError: HoldfastError | undefined;
  readonly batches: ExecuteRequest[] = [];
  readonly closed: boolean[] = [];
  readonly reads: string[] = [];
  /** The `acked` field of each session renewal. */
  readonly acked: bigint[] = [];
  readonly #responders: Responder[] = [];
  readonly #pendingCalls: (() => void)[] = [];

  /** Supplies the response to the oldest pending batch, or to the next batch if none is pending. */
  respond(responder: Responder): void {
    this.#responders.push(responder);
    this.#pendingCalls.shift()?.();
  }

  async execute(request: ExecuteRequest): Promise<ExecuteResponse> {
    this.batches.push(clone(ExecuteRequestSchema, request));
    if (this.#responders.length === 0) {
      await new Promise<void>((resolve) => this.#pendingCalls.push(resolve));
    }
    const response = this.#responders.shift()!(request);
    if (response instanceof Error) throw response;
    return response;
  }

  /** Reports every lock as held by grants 1 to 9. */
  getLock(request: { name: string }): Promise<unknown> {
    this.reads.push(request.name);
    const holders = Array.from({ length: 9 }, (_, i) => ({ grant: { id: BigInt(i + 1) } }));
    return Promise.resolve(create(GetLockResponseSchema, { lock: { holders, holdersTotal: 9 } }));
  }

  /** Never responds. */
  renewSession(request: { acked: bigint }): Promise<unknown> {
    this.acked.push(request.acked);
    return new Promise(() => undefined);
  }

  closeSession(request: { abandon: boolean }): Promise<unknown> {
    this.closed.push(request.abandon);
    return Promise.resolve(create(CloseSessionResponseSchema, { cluster: CLUSTER }));
  }
}

/** Describes the `OpenSession` exchange that created the session. */
interface FixtureOptions {
  /** Local time at which the request was sent. */
  start?: number;
  rttMs?: number;
  marginMs?: number;
  /** Cluster time in the response. */
  timeMs?: number;
  ttlMs?: number;
  /** The session deadline in cluster time. */
  sessionMs?: number;
}

/** A session under test. By default it opens at cluster time 1,000 ms with a TTL of 30 s. */
export class SessionFixture extends SuspendableClock {
  readonly start: number;
  readonly server = new ScriptedServer();
  readonly lost: Hold[] = [];
  readonly warnings: string[] = [];
  /** The policy of each call, in order. */
  readonly policies: CallPolicy[] = [];
  readonly session: Session;

  constructor(options: FixtureOptions = {}) {
    super();
    this.now = this.start = options.start ?? 1e6;
    const { timeMs = 1000, ttlMs = 30_000 } = options;
    const rttMs = options.rttMs ?? 0;
    const callOnce = async (policy: CallPolicy, call: (s: unknown) => Promise<unknown>): Promise<unknown> => {
      this.policies.push(policy);
      const sentAt = this.now;
      const response = await call({ lock: this.server, session: this.server });
      return [response, { sentAt, rttMs } satisfies Timing];
    };
    const transport = {
      callOnce,
      callWithRetry: callOnce,
      stream: () => undefined,
      moveEventStream: () => undefined,
      lastError: undefined,
      throttle: new Throttle(() => this.now),
    };
    this.session = new Session(
      create(OpenSessionResponseSchema, {
        sessionId: 7n,
        ttl: durationToProto(ttlMs),
        deadlines: { sessionMs: BigInt(options.sessionMs ?? timeMs + ttlMs) },
        stamp: { index: 1n, timeMs: BigInt(timeMs) },
        cluster: CLUSTER,
      }),
      { sentAt: this.now, rttMs },
      {
        platform: {
          clock: () => this.now,
          defer: time.defer,
          connect: () => {
            throw new Error("unexpected call to connect");
          },
          createContext: () => {
            throw new Error("unexpected call to createContext");
          },
        },
        transport: transport as never,
        log: { warn: (m) => void this.warnings.push(m) },
        namespace: "",
        ttlMs,
        marginMs: options.marginMs ?? 0,
        onLoss: (hold) => void this.lost.push(hold),
      },
    );
  }

  /** Sets the clock to `seconds` after the session was opened. */
  advanceTo(seconds: number): void {
    this.now = this.start + seconds * 1000;
  }

  submit(name = "a", owner = this.session.newOwner(), leaseMs?: number): Op {
    const params: AcquireParams = {
      waitMs: 1000,
      priority: 0,
      leaseMs,
      maxHoldMs: undefined,
      lockDelayMs: 0,
      onDeadlock: "abort-wait",
      metadata: "",
    };
    const op = acquireOp(owner, [{ name, mode: "exclusive" }], params);
    this.session.batcher.submit(op);
    return op;
  }

  /** Acquires the lock "a" and grants it immediately. */
  async hold(grantId = 1n, options: Parameters<typeof granted>[1] = {}): Promise<Hold> {
    const op = this.submit();
    this.server.respond(() => results(["acquire", granted(grantId, options)]));
    await settle();
    return op.hold!;
  }

  /** Delivers the outcome of a request as an event. */
  emitOutcome(op: Op, { outcome, grant, stamp }: AcquireResponse): void {
    const event = create(EventsResponseSchema, { requestId: BigInt(op.id), outcome });
    Object.assign(event, { kind: SessionEventKind.OUTCOME, grant, stamp });
    this.session.events.handleEvent(event, false);
  }

  /** Simulates an event stream that restarts without a cursor at `index`. */
  restartStream(index: bigint): void {
    const state = { kind: SessionEventKind.STATE, stamp: { index }, cursor: "c" };
    this.session.events.handleEvent(create(EventsResponseSchema, state), true);
  }
}

interface GrantOptions {
  index?: bigint;
  leaseMs?: bigint;
  maxHoldMs?: bigint;
  depth?: number;
  /** The mode of the claim on "a". If it is unset, the grant has no claims. */
  mode?: Mode;
}

export function granted(id: bigint, options: GrantOptions = {}): AcquireResponse {
  return create(AcquireResponseSchema, {
    outcome: Outcome.GRANTED,
    grant: {
      id,
      token: id,
      claims: options.mode === undefined ? [] : [{ name: "a", mode: modeToProto(options.mode) }],
      depth: options.depth ?? 1,
      deadlines: { sessionMs: 31_000n, leaseMs: options.leaseMs ?? 0n, maxHoldMs: options.maxHoldMs ?? 0n },
    },
    stamp: { index: options.index ?? 10n, timeMs: 1000n },
  });
}

export function queued(index = 10n): AcquireResponse {
  return create(AcquireResponseSchema, {
    outcome: Outcome.QUEUED,
    position: 1,
    stamp: { index, timeMs: 1000n },
  });
}

type Result = OperationResult["result"];

export function results(...entries: [Result["case"], unknown][]): ExecuteResponse {
  return create(ExecuteResponseSchema, {
    results: entries.map(([name, value]) => create(OperationResultSchema, { result: { case: name, value } as never })),
    deadlines: { sessionMs: 31_000n },
    cluster: CLUSTER,
  });
}
