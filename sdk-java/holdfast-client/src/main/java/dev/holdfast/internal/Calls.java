package dev.holdfast.internal;

/**
 * The transport as seen by the session layer; tests substitute a fake. Callbacks must not block, and are invoked
 * without any SDK lock held.
 */
public interface Calls {
  /** A response, with the send time and the round-trip time in nanoseconds on the client's clock. */
  record Answer<A>(A message, long sent, long took) {}

  /** Receives the result of a unary call. */
  @FunctionalInterface
  interface Then<A> {
    /** Exactly one argument is non-null. */
    void accept(Answer<A> answer, Failure failure);
  }

  /** Receives the messages of a server stream. */
  interface Reader<A> {
    /** Handles a message. The next one is delivered only after {@code requestNext} has been run. */
    void message(A message, Runnable more);

    /** Handles the end of the stream. The failure is null if the server closed it normally. */
    void end(Failure failure);

    /** Reports whether a caller currently depends on the stream, so that a failover must be detected promptly. */
    default boolean awaited() {
      return true;
    }
  }

  /** Makes one attempt on the preferred node. The callback is always invoked, even after cancellation. */
  <Q, A> Cancellable once(CallKind kind, Method<Q, A> method, Q request, Then<A> then);

  /** Returns the concurrency limiter for a kind of call, or null if it is unlimited. */
  Turns turns(CallKind kind);

  /** Reads a stream from the preferred node until it fails, goes silent or is cancelled. */
  <Q, A> Cancellable stream(Method<Q, A> method, Q request, Reader<A> reader);

  /**
   * Closes the event stream, so that it reconnects, if another node responded most recently and either that node is
   * the leader or the stream's node has failed. Followers report grants late, and a frozen node never does
   * (HF-11.7).
   */
  void drawEvents();

  /** Returns the most recent failure, or null if a call has succeeded since. */
  Throwable lastError();
}
