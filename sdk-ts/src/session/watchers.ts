/** The callbacks through which a hold informs the layers above the session. */

/** Notifies a handle. */
export interface HoldWatcher {
  lost(): void;
  atRisk(): void;
  releaseRequested?(): void;
  /** The client released the grant on behalf of its handles. */
  released?(): void;
}

/** Notifies the cache that requested the grant. The callbacks run during the state change. */
export interface HoldCache {
  /** Whether no handle is using the grant. */
  readonly idle: boolean;
  /** A release request has arrived. */
  recalled(): void;
  /** The grant is lost, or its release has a result. Called once. */
  ended(): void;
}
