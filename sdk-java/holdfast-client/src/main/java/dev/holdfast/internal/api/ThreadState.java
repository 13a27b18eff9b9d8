package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** What a client knows about one thread. Only that thread uses it. */
final class ThreadState {
  /** The owner of the thread's blocking acquires (HF-11.5). */
  final OwnerImpl owner;
  /** The thread's open view handles for each lock, most recent first. */
  final Map<List<Claim>, Deque<LockViewImpl.Locked>> locked = new HashMap<>(0);
  /** The outermost declaration that the thread is running under, or null. */
  Declaration declaration;
  /** The current attempt of the thread's outermost blocking run, or null. */
  RunScope attempt;

  ThreadState(ClientCore core) {
    owner = new OwnerImpl(core);
  }
}
