package dev.holdfast;

import dev.holdfast.info.Leader;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A leader election built on an exclusive lock. The holder is the leader, and the metadata of its grant is the
 * value that it announces. Thread-safe.
 *
 * <p>Close the election before shutting down. Otherwise the next candidate may be elected only when the session
 * expires. After {@link #campaign}, a leader must keep the election or its handle reachable.
 */
public interface Election extends AutoCloseable {
  /** The work of a leader. */
  @FunctionalInterface
  interface Task {
    /**
     * Works for one term, until the thread is interrupted.
     *
     * @param handle the handle that represents leadership, which the election releases
     * @throws Exception to end the candidacy
     */
    void run(Handle handle) throws Exception;
  }

  /**
   * Campaigns, calls {@code work} on a new thread while this candidate leads, and campaigns again after each loss. That
   * thread is interrupted when the term is lost, the calling thread is interrupted, or the election or the client is
   * closed. This method waits for the task before it resigns or campaigns again, but after a loss another process may
   * already be leading, so fence writes with {@link Handle#token}.
   *
   * <p>It returns when the task returns by itself while leading, and after {@link #close}. A failed campaign is logged
   * and retried with backoff, so it outlasts an outage of any length. Each call is a separate candidate, which
   * {@link #resign} does not affect (HF-11.45).
   *
   * @param value the value to announce at the start of each term
   * @param work the task
   * @throws Exception if the task throws while leading; after a loss, that is only logged
   * @throws dev.holdfast.errors.HoldfastException with {@code CANCELLED} if the calling thread was interrupted, with
   *     {@code CLOSED} if the client was closed, if the campaign is invalid or not permitted, and if its wait limit has
   *     passed
   */
  void lead(String value, Task work) throws Exception;

  /**
   * Like {@link #lead}, but returns at once. Cancelling the future stops the task and then resigns, in the background.
   *
   * @param value the value to announce at the start of each term
   * @param work the task, which may block
   * @return a future that completes when the candidacy has ended
   */
  CompletableFuture<Void> leadAsync(String value, Task work);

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
   * Changes the announced value without resigning. The fencing token stays the same (HF-11.46).
   *
   * @param value the new value, of at most 4 KiB
   * @throws dev.holdfast.errors.HoldfastException with {@code NOT_HOLDER} unless a candidate of this object is leading
   */
  void proclaim(String value);

  /**
   * Asynchronous version of {@link #proclaim}.
   *
   * @param value the new value
   * @return a future that completes when the value has changed
   */
  CompletableFuture<Void> proclaimAsync(String value);

  /**
   * Gives up leadership won through this object's campaigns, and withdraws the pending ones (HF-11.38). A blocked
   * {@link #campaign} then fails with {@code CANCELLED}, and the future of {@link #campaignAsync} is cancelled.
   *
   * <p>It does not affect {@link #lead} or {@link #leadAsync}. To end those, return from the task, interrupt the thread
   * that called {@code lead}, cancel the future, or call {@link #close}.
   */
  void resign();

  /**
   * Calls {@link #resign}, so that try-with-resources or a container such as Spring hands over leadership. It
   * also ends {@link #lead}, and waits for that for up to the {@linkplain Holdfast.Builder#closeTimeout close timeout}.
   * Later campaigns fail with {@code CLOSED}.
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

  /** {@return the values of the first 1,000 candidates that are waiting, in queue order} */
  List<String> candidates();

  /**
   * Asynchronous version of {@link #candidates}.
   *
   * @return a future for the values
   */
  CompletableFuture<List<String>> candidatesAsync();

  /**
   * Watches the current leader, changes of its value, and its successors. If a reported leader ends without a
   * successor, the next item is {@linkplain Leader#vacant vacant}. Short-lived states may be skipped. While the cluster
   * is unreachable, {@link Watch#next(java.time.Duration)} may exceed its timeout by up to one call timeout.
   *
   * @return a watch that the caller must close
   */
  Watch<Leader> observe();
}
