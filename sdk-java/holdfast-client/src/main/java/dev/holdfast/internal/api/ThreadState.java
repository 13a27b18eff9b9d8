package dev.holdfast.internal.api;

import dev.holdfast.Declaration;

/** What a client knows about one thread. Only that thread uses the mutable fields. */
final class ThreadState {
  /** The owner of the thread's view locks. It also tracks the thread's blocking runs. */
  final OwnerImpl owner;
  final ThreadHandles handles = new ThreadHandles();
  /** The outermost declaration that the thread is running under, or null. */
  Declaration declaration;
  /** The current attempt of the thread's outermost blocking run, or null. */
  RunScope attempt;

  ThreadState(ClientCore core) {
    owner = new OwnerImpl(core);
  }
}
