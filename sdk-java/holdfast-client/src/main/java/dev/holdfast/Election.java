package dev.holdfast;

import dev.holdfast.info.Leader;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A leader election built on an exclusive lock. The holder is the leader, and the metadata of its grant is the
 * value that it announces. Thread-safe.
 *
 * <p>The client cannot tell when a leader's work has stopped, so it never resigns for you. Resign before shutting down;
 * otherwise the next candidate is elected only when the session expires.
 */
public interface Election extends AutoCloseable {
  /**
   * Blocks until this candidate is elected. It remains the leader while the handle is held.
   *
   * <p>Each call is a separate candidate, so calling this method again as the leader blocks until the first
   * candidate resigns.
   *
   * @param value the value to announce as leader
   * @return the handle that represents leadership
   */
  Handle campaign(String value);

  /**
   * Asynchronous version of {@link #campaign}. Cancelling the future ends the candidacy.
   *
   * @param value the value to announce as leader
   * @return a future for the handle
   */
  CompletableFuture<Handle> campaignAsync(String value);

  /** Gives up leadership won through this object. Does nothing if it is not the leader. */
  void resign();

  /** Calls {@link #resign}, so that try-with-resources or a container such as Spring hands over leadership. */
  @Override
  default void close() {
    resign();
  }

  /**
   * Asynchronous version of {@link #resign}.
   *
   * @return a future that completes when the lock is released
   */
  CompletableFuture<Void> resignAsync();

  /** {@return the current leader, or empty if there is none} */
  Optional<Leader> leader();

  /**
   * Asynchronous version of {@link #leader}.
   *
   * @return a future for the current leader, which is empty if there is none
   */
  CompletableFuture<Optional<Leader>> leaderAsync();

  /**
   * Watches the current leader and its successors. Short-lived leaders may be skipped. While the cluster is
   * unreachable, {@link Watch#next(java.time.Duration)} may exceed its timeout by up to one call timeout.
   *
   * @return a watch that the caller must close
   */
  Watch<Leader> observe();
}
