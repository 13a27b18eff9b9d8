package dev.holdfast.internal.api;

/**
 * A thread that has called {@code close} or {@code System.exit}, and so cannot leave its blocks (HF-11.9). Immutable.
 *
 * @param thread the calling thread
 * @param permit the permit of the group member whose task the thread runs, or null
 */
record Caller(Thread thread, HandleImpl permit) {
  static Caller current(ClientCore core) {
    Worker worker = core.threadState().worker;
    return new Caller(Thread.currentThread(), worker == null ? null : worker.permit);
  }

  /** Reports whether the handle's block encloses the call. */
  boolean isInside(HandleImpl handle) {
    return handle.thread == thread || handle.blockThread == thread || handle == permit;
  }
}
