/**
 * The part of a session that all of its components use.
 *
 * `Session` imports its components, so they cannot import it. Each one extends `SessionControl` with the other
 * components that it calls.
 */
import type { EventsResponse } from "../gen/holdfast/v1/session_pb.js";
import type { ClusterRef, Deadlines, Stamp } from "../gen/holdfast/v1/types_pb.js";
import type { Timing } from "../transport/transport.js";
import type { SessionView } from "./state.js";

/** `Session` documents the members. */
export interface SessionControl extends SessionView {
  readonly ttlMs: number;
  readonly rttMs: number;
  readonly renewedAt: number;
  readonly expiresAt: number;
  readonly earlyEvents: Map<bigint, EventsResponse>;
  readonly lifetime: AbortController;
  updateAnchor(timing: Timing, stamp: Stamp | undefined, deadlines: Deadlines | undefined): void;
  checkEpoch(ref: ClusterRef | undefined): void;
  handleError(e: unknown): void;
  endedByServer(ended: string, detail: string): void;
}
