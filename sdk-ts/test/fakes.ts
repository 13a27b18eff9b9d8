/** A session on a virtual clock with a scripted server, and builders for responses. */
import { clone, create } from "@bufbuild/protobuf";

import { durationOut, modeOut } from "../src/convert.js";
import type { HoldfastError } from "../src/errors.js";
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
} from "../src/gen/holdfast/v1/lock_pb.js";
import {
  CloseSessionResponseSchema,
  EventsResponseSchema,
  OpenSessionResponseSchema,
  RenewSessionResponseSchema,
  SessionEventKind,
} from "../src/gen/holdfast/v1/session_pb.js";
import { ClusterRefSchema, Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import { acquireOp, type Asked, type Hold } from "../src/hold.js";
import type { Op } from "../src/op.js";
import { Session } from "../src/session.js";
import type { Kind, Timing } from "../src/transport.js";
import type { Mode } from "../src/types.js";
import "./keepalive.js";

export const CLUSTER = create(ClusterRefSchema, { clusterId: "c", epoch: 1 });

type Answer = (request: ExecuteRequest) => ExecuteResponse | HoldfastError;

/** Records a session's calls and responds as the test directs. */
class Script {
  last: HoldfastError | undefined;
  readonly batches: ExecuteRequest[] = [];
  readonly closed: boolean[] = [];
  readonly looked: string[] = [];
  /** The `acked` field of each session renewal. */
  readonly acked: bigint[] = [];
  readonly #answers: Answer[] = [];
  readonly #asked: (() => void)[] = [];

  /** Supplies the response to the oldest pending batch, or to the next batch if none is pending. */
  answer(f: Answer): void {
    this.#answers.push(f);
    this.#asked.shift()?.();
  }

  async execute(request: ExecuteRequest): Promise<ExecuteResponse> {
    this.batches.push(clone(ExecuteRequestSchema, request));
    if (this.#answers.length === 0) {
      await new Promise<void>((resolve) => this.#asked.push(resolve));
    }
    const made = this.#answers.shift()!(request);
    if (made instanceof Error) throw made;
    return made;
  }

  /** Reports every lock as held by grants 1 to 9. */
  getLock(request: { name: string }): Promise<unknown> {
    this.looked.push(request.name);
    const holders = Array.from({ length: 9 }, (_, i) => ({ grant: { id: BigInt(i + 1) } }));
    return Promise.resolve(create(GetLockResponseSchema, { lock: { holders, holdersTotal: 9 } }));
  }

  renewSession(request: { acked: bigint }): Promise<unknown> {
    this.acked.push(request.acked);
    return Promise.resolve(create(RenewSessionResponseSchema, { cluster: CLUSTER }));
  }

  closeSession(request: { abandon: boolean }): Promise<unknown> {
    this.closed.push(request.abandon);
    return Promise.resolve(create(CloseSessionResponseSchema, { cluster: CLUSTER }));
  }
}

const worlds = new Set<World>();

/** Ends the sessions of all fixtures. Their virtual clocks have stopped, so they would never expire. */
export function endWorlds(): void {
  for (const world of worlds) world.session.lose("closed", "test finished", false);
  worlds.clear();
}

/** Describes the `OpenSession` exchange that created the session. */
interface Opened {
  /** Local time at which the request was sent. */
  start?: number;
  tripMs?: number;
  marginMs?: number;
  /** Cluster time in the response. */
  timeMs?: number;
  ttlMs?: number;
  /** The session deadline in cluster time. */
  sessionMs?: number;
}

/** A session under test. By default it opens at cluster time 1,000 ms with a TTL of 30 s. */
export class World {
  readonly start: number;
  now: number;
  readonly script = new Script();
  readonly lost: Hold[] = [];
  readonly told: string[] = [];
  /** The policy of each call, in order. */
  readonly kinds: Kind[] = [];
  readonly session: Session;

  constructor(o: Opened = {}) {
    worlds.add(this);
    this.now = this.start = o.start ?? 1e6;
    const { timeMs = 1000, ttlMs = 30_000 } = o;
    const took = o.tripMs ?? 0;
    const once = async (kind: Kind, call: (s: unknown) => Promise<unknown>): Promise<unknown> => {
      this.kinds.push(kind);
      const sent = this.now;
      const answer = await call({ lock: this.script, session: this.script });
      return [answer, { sent, took } satisfies Timing];
    };
    const transport = { once, retrying: once, stream: () => undefined, drawEvents: () => undefined, last: undefined };
    this.session = new Session(
      create(OpenSessionResponseSchema, {
        sessionId: 7n,
        ttl: durationOut(ttlMs),
        deadlines: { sessionMs: BigInt(o.sessionMs ?? timeMs + ttlMs) },
        stamp: { index: 1n, timeMs: BigInt(timeMs) },
        cluster: CLUSTER,
      }),
      { sent: this.now, took },
      {
        platform: {
          clock: () => this.now,
          soon: (fn) => void setImmediate(fn),
          connect: () => {
            throw new Error("unexpected call to connect");
          },
          ambient: () => {
            throw new Error("unexpected call to createContext");
          },
        },
        transport: transport as never,
        log: { warn: (m) => void this.told.push(m) },
        namespace: "",
        ttlMs,
        marginMs: o.marginMs ?? 0,
        onLoss: (hold) => void this.lost.push(hold),
      },
    );
  }

  /** Sets the clock to `seconds` after the session was opened. */
  at(seconds: number): void {
    this.now = this.start + seconds * 1000;
  }

  submit(name = "a", line = this.session.newLine(), leaseMs?: number): Op {
    const asked: Asked = {
      waitMs: 1000,
      priority: 0,
      leaseMs,
      maxHoldMs: undefined,
      lockDelayMs: 0,
      onDeadlock: "abort-wait",
      metadata: "",
    };
    const op = acquireOp(line, [{ name, mode: "exclusive" }], asked);
    this.session.batcher.submit(op);
    return op;
  }

  /** Acquires the lock "a" and grants it immediately. */
  async hold(grantId = 1n, more: Parameters<typeof granted>[1] = {}): Promise<Hold> {
    const op = this.submit();
    this.script.answer(() => results(["acquire", granted(grantId, more)]));
    await settle();
    return op.hold!;
  }

  /** Delivers the outcome of a request as an event. */
  tell(op: Op, { outcome, grant, stamp }: AcquireResponse): void {
    const event = create(EventsResponseSchema, { requestId: BigInt(op.id), outcome });
    Object.assign(event, { kind: SessionEventKind.OUTCOME, grant, stamp });
    this.session.listener.take(event, false);
  }

  /** Simulates an event stream that restarts without a cursor at `index`. */
  beginStream(index: bigint): void {
    const state = { kind: SessionEventKind.STATE, stamp: { index }, cursor: "c" };
    this.session.listener.take(create(EventsResponseSchema, state), true);
  }
}

/** Runs the event loop for several iterations so that pending work completes. */
export async function settle(turns = 8): Promise<void> {
  for (let i = 0; i < turns; i++) await new Promise((resolve) => setImmediate(resolve));
}

interface Granted {
  index?: bigint;
  leaseMs?: bigint;
  maxHoldMs?: bigint;
  depth?: number;
  /** The mode of the claim on "a". If it is unset, the grant has no claims. */
  mode?: Mode;
}

export function granted(id: bigint, o: Granted = {}): AcquireResponse {
  return create(AcquireResponseSchema, {
    outcome: Outcome.GRANTED,
    grant: {
      id,
      token: id,
      claims: o.mode === undefined ? [] : [{ name: "a", mode: modeOut(o.mode) }],
      depth: o.depth ?? 1,
      deadlines: { sessionMs: 31_000n, leaseMs: o.leaseMs ?? 0n, maxHoldMs: o.maxHoldMs ?? 0n },
    },
    stamp: { index: o.index ?? 10n, timeMs: 1000n },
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

export function results(...made: [Result["case"], unknown][]): ExecuteResponse {
  return create(ExecuteResponseSchema, {
    results: made.map(([name, value]) =>
      create(OperationResultSchema, { result: { case: name, value } as never }),
    ),
    deadlines: { sessionMs: 31_000n },
    cluster: CLUSTER,
  });
}
