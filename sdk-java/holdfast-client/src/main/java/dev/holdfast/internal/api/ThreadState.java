package dev.holdfast.internal.api;

import dev.holdfast.Declaration;

/** What a client knows about one thread. Only that thread uses the mutable fields. */
final class ThreadState {
  /** Tracks the thread's blocking runs. */
  final OwnerImpl owner;
  /** The owner of the thread's view locks. Each use of a cached grant needs a new one. */
  OwnerImpl viewOwner;
  final ThreadHandles handles = new ThreadHandles();
  /** The outermost declaration that the thread is running under, or null. */
  Declaration declaration;
  /** The current attempt of the thread's outermost blocking run, or null. */
  RunScope attempt;
  /** The worker whose task the thread is running, or null. */
  Worker worker;
  /** The number of the thread's asynchronous acquires that were cache hits. */
  long asyncHits;

  ThreadState(ClientCore core) {
    owner = new OwnerImpl(core);
    viewOwner = owner;
  }
}
