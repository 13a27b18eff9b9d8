package dev.holdfast.internal;

/** Makes calls. None of its callbacks may block, and none is called by somebody who holds a lock of ours. */
public interface Calls {
  /**
   * An answer.
   *
   * @param message what was answered
   * @param sent when the attempt began, by the client's clock
   * @param took how long it took
   * @param <A> what is answered
   */
  record Answer<A>(A message, long sent, long took) {}

  /**
   * Takes the end of a call.
   *
   * @param <A> what is answered
   */
  @FunctionalInterface
  interface Then<A> {
    /**
     * The call is over.
     *
     * @param answer null if it failed
     * @param failure null if it was answered
     */
    void accept(Answer<A> answer, Failure failure);
  }

  /**
   * Reads a stream.
   *
   * @param <A> what it brings
   */
  interface Reader<A> {
    /**
     * A message came.
     *
     * @param message the message
     * @param more to be called when the next one may come
     */
    void message(A message, Runnable more);

    /**
     * The stream broke, or ended.
     *
     * @param failure why; null if it just ended
     */
    void end(Failure failure);

    /**
     * Whether a caller depends on the stream at present.
     *
     * @return false if a failover need not be noticed promptly
     */
    default boolean awaited() {
      return true;
    }
  }

  /**
   * Makes one attempt at the best node.
   *
   * @param kind how
   * @param method what to call
   * @param request what to ask
   * @param then what to do at its end; it is always called
   * @param <Q> what is asked
   * @param <A> what is answered
   * @return to end the attempt
   */
  <Q, A> Cancellable once(CallKind kind, Method<Q, A> method, Q request, Then<A> then);

  /**
   * The turns that the attempts of a call take, if it is retried.
   *
   * @param kind how it is made
   * @return null if it waits for nobody
   */
  Turns turns(CallKind kind);

  /**
   * Reads one stream from one node until it breaks, goes silent or is cancelled.
   *
   * @param method what to call
   * @param request what to ask
   * @param reader what to do with it
   * @param <Q> what is asked
   * @param <A> what it brings
   * @return to end it
   */
  <Q, A> Cancellable stream(Method<Q, A> method, Q request, Reader<A> reader);

  /**
   * Ends the stream of events if another node has answered last, and that leads or the stream's has failed. A follower
   * tells of grants later than the leader, and a node that stands still tells of none (HF-11.7).
   */
  void drawEvents();

  /**
   * The failure of the last attempt.
   *
   * @return null if it was answered
   */
  Throwable lastError();
}
