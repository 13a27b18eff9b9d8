/** The exports shared by the Node and browser entry points. */
export type { Admin } from "./api/admin.js";
export type { Declaration } from "./api/declaration.js";
export type { Election } from "./api/election.js";
export type { Group } from "./api/group.js";
export type { ItemHandle, Pool } from "./api/pool.js";
export { HoldfastError, LostError } from "./errors.js";
export type { LostReason, Reason } from "./errors.js";
export { LostEvent } from "./api/handle_events.js";
export type { HandleEvents } from "./api/handle_events.js";
export type {
  AcquireOptions,
  BorrowedGrant,
  ConvertOptions,
  Handle,
  Lock,
  Owner,
  RenewOptions,
  Semaphore,
} from "./api/interfaces.js";
export type { Logger } from "./logger.js";
export { escapeSegment } from "./names.js";
export type {
  CampaignOptions,
  CancelOptions,
  ClientOptions,
  CloseOptions,
  DetachedOptions,
  GroupOptions,
  ListOptions,
  ReadOptions,
  SemaphoreOptions,
  WatchOptions,
} from "./api/options.js";
export type { AcquireSpan, HoldSpan, Telemetry, TraceContext } from "./telemetry.js";
export type {
  AuthToken,
  AuthTokenProvider,
  Blocker,
  Claim,
  CycleStep,
  Deadlock,
  DeadlockAction,
  DetachedGrant,
  Explanation,
  Freeze,
  TombstoneInfo,
  GrantInfo,
  HolderInfo,
  Leader,
  LockEvent,
  LockEventKind,
  LockInfo,
  Mode,
  ReleaseRequest,
  SessionInfo,
  Stamp,
  Status,
  WaiterInfo,
  WaitStep,
} from "./types.js";
export { REDACTED_NAME } from "./types.js";
