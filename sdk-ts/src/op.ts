/** One operation on its way to the server. */
import { create } from "@bufbuild/protobuf";

import type { HoldfastError } from "./errors.js";
import {
  CancelRequestSchema,
  type Operation,
  OperationSchema,
} from "./gen/holdfast/v1/lock_pb.js";
import type { Blocker } from "./gen/holdfast/v1/types_pb.js";
import type { Hold, OwnerState } from "./hold.js";
import type { Mode } from "./types.js";

/** A request that can be sent in a batch. */
export type OpRequest = Exclude<Operation["operation"], { case: undefined }>;

/**
 * One operation and its progress. The request must not change once it has an ID, because retries
 * are deduplicated by that ID.
 */
export class Op {
  /** For a cancel, the operation to cancel. */
  target: Op | undefined;
  /** For a conversion, the mode to restore on rollback. */
  previousMode: Mode = "exclusive";
  /** For a conversion between S and IX, which first upgrades to SIX, the requested mode (HF-11.5). */
  downgradeTo: Mode | undefined;
  /** The conversion from SIX to `downgradeTo`, once it has started. */
  downgrade: Op | undefined;

  /** The request ID, or 0 until the first send. Always 0 for a cancel, which uses its target's ID. */
  id = 0;
  /** Set after a whole batch is rejected, to isolate the operation that caused the rejection. */
  sendAlone = false;
  /** Whether the operation is in one of the batcher's send queues. */
  enqueued = false;
  /** Whether the server has responded with `QUEUED`. */
  waiting = false;
  /** The log index of the last `QUEUED` response. */
  queuedIndex = 0n;
  /** Whether the caller has stopped waiting for the result. */
  abandoned = false;
  /**
   * Whether the session issued the operation itself. It is then retried even if its call is
   * rejected.
   */
  internal = false;
  /** Whether this conversion passes the conversion lock to a follow-up downgrade. */
  keepsConversionLock = false;
  /** Set if an acquire's grant was unusable. The caller retries when this promise resolves. */
  retryAfter: Promise<void> | undefined;
  done = false;
  error: HoldfastError | undefined;
  /** The error of the last attempt to send the operation. */
  lastFailure: HoldfastError | undefined;
  /** Number of rejected calls that contained only this operation. */
  rejections = 0;
  /** Number of `STALE_REQUEST` responses. */
  staleResponses = 0;
  /** The last reported queue position and blockers. */
  position = 0;
  blockers: readonly Blocker[] = [];
  blockersTotal = 0;
  /** Wakes the caller when a result or an error is available. */
  onDone: (() => void) | undefined;

  constructor(
    readonly request: OpRequest,
    /** Describes the operation in error messages. */
    readonly label: string,
    readonly owner: OwnerState | undefined,
    /** The hold to convert or renew. For an acquire, it is set when the lock is granted. */
    public hold?: Hold,
  ) {}

  static cancel(target: Op): Op {
    const op = new Op(
      { case: "cancel", value: create(CancelRequestSchema) },
      target.label,
      target.owner,
    );
    op.target = target;
    return op;
  }

  /** An open circuit breaker must not block releases, cancels or renewals (HF-11.8). */
  get bypassesBreaker(): boolean {
    return this.request.case !== "acquire" && this.request.case !== "convert";
  }

  /** Whether the operation frees server state, which would leak if the operation were dropped. */
  get isCleanup(): boolean {
    return this.request.case === "release" || this.request.case === "cancel";
  }

  get needsId(): boolean {
    return this.id === 0 && this.request.case !== "cancel";
  }

  assignId(id: number): void {
    this.id = id;
    this.request.value.requestId = BigInt(id);
  }

  toProto(): Operation {
    if (this.target !== undefined) this.request.value.requestId = BigInt(this.target.id);
    return create(OperationSchema, { operation: this.request });
  }
}

/** Upper bound for one encoded `GrantRef`. */
const PARENT_BYTES = 25;

/** Returns an upper bound on the encoded size of an operation, in bytes. */
export function maxEncodedSize(op: Op): number {
  const { request } = op;
  if (request.case === "convert") return 128 + maxUtf8Size(request.value.name) + PARENT_BYTES * request.value.parents.length;
  if (request.case !== "acquire") return 64;
  const { claims, metadata, owner, parents } = request.value;
  const names = claims.reduce((sum, claim) => sum + 16 + maxUtf8Size(claim.name), 0);
  return 128 + names + PARENT_BYTES * parents.length + maxUtf8Size(metadata) + maxUtf8Size(owner);
}

function maxUtf8Size(text: string): number {
  return 3 * text.length;
}
