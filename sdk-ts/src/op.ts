/** One operation on its way to the server. */
import { create } from "@bufbuild/protobuf";

import type { HoldfastError } from "./errors.js";
import {
  CancelRequestSchema,
  type Operation,
  OperationSchema,
} from "./gen/holdfast/v1/lock_pb.js";
import type { Blocker } from "./gen/holdfast/v1/types_pb.js";
import type { Hold, Line } from "./hold.js";
import type { Mode } from "./types.js";

/** What is asked for: one of the messages that a batch can carry. */
export type Request = Exclude<Operation["operation"], { case: undefined }>;

/** Its request is not changed after it has an id. */
export class Op {
  /** Of a cancel: what it cancels. */
  target: Op | undefined;
  /** Of a conversion: the mode to go back to. */
  before: Mode = "exclusive";
  /** Of a conversion between S and IX, which first raises to SIX: the requested mode (HF-11.5). */
  lowerTo: Mode | undefined;
  /** The conversion from SIX to `lowerTo`, once it has started. */
  lowering: Op | undefined;

  /** 0 until it is put into a batch for the first time; a cancel has none of its own. */
  id = 0;
  /** Goes in a batch of its own, to find out whose fault a refusal is. */
  solo = false;
  /** Is in the queue. */
  pending = false;
  /** Was answered QUEUED. */
  waiting = false;
  /** Index of that answer. */
  queuedAt = 0n;
  /** Its caller has gone. */
  abandoned = false;
  /** Nobody but the session itself has asked for it, and it has to be done. */
  own = false;
  /** The lowering that follows this conversion runs before any other conversion of the grant. */
  handsOver = false;
  /** Of an acquire that is to be asked anew: what is to be over first. */
  anewAfter: Promise<void> | undefined;
  final = false;
  error: HoldfastError | undefined;
  /** Of the last attempt to send it. */
  failure: HoldfastError | undefined;
  /** How often it was refused alone, with all of its call. */
  refusals = 0;
  /** How often it was answered STALE_REQUEST. */
  stale = 0;
  /** As last heard. */
  position = 0;
  blockers: readonly Blocker[] = [];
  blocking = 0;
  /** Called when its caller need not wait any more. */
  onDone: (() => void) | undefined;

  constructor(
    readonly request: Request,
    /** Names it in messages. */
    readonly label: string,
    readonly line: Line | undefined,
    /** Of a grant; of the handle that is converted or renewed. */
    public hold?: Hold,
  ) {}

  static cancel(target: Op): Op {
    const op = new Op(
      { case: "cancel", value: create(CancelRequestSchema) },
      target.label,
      target.line,
    );
    op.target = target;
    return op;
  }

  /** Whether it can give something back or keep something, which no breaker may hinder. */
  get pastBreakers(): boolean {
    return this.request.case !== "acquire" && this.request.case !== "convert";
  }

  /** Whether it gives something back, which nobody else would do. */
  get givesBack(): boolean {
    return this.request.case === "release" || this.request.case === "cancel";
  }

  /** Whether it needs an id before it can be sent. */
  get fresh(): boolean {
    return this.id === 0 && this.request.case !== "cancel";
  }

  /** Give it its id. */
  number(id: number): void {
    this.id = id;
    this.request.value.requestId = BigInt(id);
  }

  message(): Operation {
    if (this.target !== undefined) this.request.value.requestId = BigInt(this.target.id);
    return create(OperationSchema, { operation: this.request });
  }
}

/** Upper bound for one encoded `GrantRef`. */
const PARENT_BYTES = 25;

/** At least as many bytes as an operation has on the wire within a batch. */
export function bytesMost(op: Op): number {
  const { request } = op;
  if (request.case === "convert") return 128 + utf8Most(request.value.name) + PARENT_BYTES * request.value.parents.length;
  if (request.case !== "acquire") return 64;
  const { claims, metadata, owner, parents } = request.value;
  const names = claims.reduce((sum, claim) => sum + 16 + utf8Most(claim.name), 0);
  return 128 + names + PARENT_BYTES * parents.length + utf8Most(metadata) + utf8Most(owner);
}

function utf8Most(text: string): number {
  return 3 * text.length;
}
