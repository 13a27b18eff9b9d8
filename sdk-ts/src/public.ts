/** The exports shared by the Node and browser entry points. */
export type { Admin } from "./admin.js";
export type { Client } from "./client.js";
export type { Election } from "./election.js";
export { HoldfastError, LostError } from "./errors.js";
export type { LostReason, Reason } from "./errors.js";
export { LostEvent } from "./handle.js";
export type { Handle, HandleEvents } from "./handle.js";
export type { Lock } from "./lock.js";
export type { Logger } from "./logger.js";
export { escapeSegment } from "./names.js";
export type {
  AcquireOptions,
  CampaignOptions,
  ClientOptions,
  ConvertOptions,
  DetachedOptions,
  ListOptions,
  ReadOptions,
  WatchOptions,
} from "./options.js";
export type { Owner } from "./owner.js";
export type { AcquireSpan, Telemetry } from "./telemetry.js";
export type {
  Blocker,
  Claim,
  CycleStep,
  Deadlock,
  DeadlockAction,
  DetachedGrant,
  Explanation,
  TombstoneInfo,
  GrantInfo,
  HolderInfo,
  Leader,
  LockEvent,
  LockEventKind,
  LockInfo,
  Member,
  Mode,
  SessionInfo,
  Stamp,
  Status,
  WaiterInfo,
  WaitStep,
} from "./types.js";
