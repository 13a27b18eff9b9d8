package dev.holdfast;

import dev.holdfast.info.Leader;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A leader election built on an exclusive lock. The holder is the leader, and the metadata of its grant is the
 * value that it announces. Thread-safe.
 *
 * <p>The client cannot tell when a leader's work has stopped, so resign before shutting down. Otherwise the next
 * candidate may be elected only when the session expires. A leader must keep the election or its handle reachable.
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

  /**
   * Gives up leadership won through this object, and withdraws its pending campaigns (HF-11.38). A blocked
   * {@link #campaign} then fails with {@code CANCELLED}, and the future of {@link #campaignAsync} is cancelled.
   */
  void resign();

  /**
   * Calls {@link #resign}, so that try-with-resources or a container such as Spring hands over leadership. Later
   * campaigns fail with {@code CLOSED}.
   */
  @Override
  void close();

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
