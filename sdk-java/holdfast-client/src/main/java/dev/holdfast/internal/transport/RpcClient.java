package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Cancellable;

/**
 * The transport as seen by the session layer; tests substitute a fake. Callbacks must not block, and are invoked
 * without any SDK lock held.
 */
public interface RpcClient {
  /** A response, its send and round-trip times in nanoseconds on the client's clock, and its cluster's transport. */
  record Response<A>(A message, long sentAt, long elapsed, RpcClient source) {}

  /** Receives the result of a unary call. */
  @FunctionalInterface
  interface Callback<A> {
    /** Exactly one argument is non-null. */
    void accept(Response<A> response, Failure failure);
  }

  /** Receives the messages of a server stream. */
  interface StreamListener<A> {
    /** Handles a message. The next one is delivered only after {@code requestNext} has been run. */
    void onMessage(A message, Runnable requestNext);

    /** Handles the end of the stream. The failure is null if the server closed it normally. */
    void onEnd(Failure failure);

    /** Reports whether a caller currently depends on the stream, so that a failover must be detected promptly. */
    default boolean isAwaited() {
      return true;
    }
  }

  /** Makes one attempt on the preferred node. The callback is always invoked, even after cancellation. */
  <Q, A> Cancellable attempt(CallKind kind, Method<Q, A> method, Q request, Callback<A> callback);

  /** Returns the concurrency limiter for a kind of call, or null if it is unlimited. */
  Limiter limiter(CallKind kind);

  /** Returns the pause that the cluster has requested. */
  Throttle throttle();

  /** Reads a stream from the preferred node until it fails, goes silent or is cancelled. */
  <Q, A> Cancellable stream(Method<Q, A> method, Q request, StreamListener<A> reader);

  /**
   * Closes the event stream, so that it reconnects, if another node responded most recently and either that node is
   * the leader or the stream's node has failed. Followers report grants late, and a frozen node never does
   * (HF-11.7).
   */
  void relocateEventStream();

  /** Returns the most recent failure, or null if a call has succeeded since. */
  Throwable lastError();
}
