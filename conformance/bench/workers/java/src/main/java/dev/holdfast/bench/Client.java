package dev.holdfast.bench;

import java.util.concurrent.CompletableFuture;

/** One instance of an interface. It overrides the methods that its operations need. */
interface Client {
  /** An action that may block. */
  interface Action {
    void run() throws Exception;
  }

  /** A started watch. */
  record Watcher(Action awaitGrant, Action stop) {}

  /** Takes the kind of lock that the operation needs, and returns the action that releases it. */
  Action acquire(Request request, String name) throws Exception;

  /** Acquires and releases a lock. A blocking interface returns a completed future. */
  default CompletableFuture<Void> cycle(Request request, String name) throws Exception {
    acquire(request, name).run();
    return CompletableFuture.completedFuture(null);
  }

  default Watcher watch(String name) throws Exception {
    throw new UnsupportedOperationException("watch");
  }

  /** Lists the locks below a prefix. */
  default long count(String prefix) throws Exception {
    throw new UnsupportedOperationException("list");
  }

  /** Releases all locks. */
  default void close() {}
}
