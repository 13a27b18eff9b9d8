package dev.holdfast;

import java.util.concurrent.CompletableFuture;

/**
 * Spreads a fixed number of partitions over the members of a group, which may use any SDK. Shares differ by at most
 * one, and a partition is released only after its task has returned (HF-11.42). Thread-safe.
 */
public interface Group extends AutoCloseable {
  /** The largest number of partitions. */
  int MAX_PARTITIONS = 4096;

  /** The work on one partition. */
  @FunctionalInterface
  interface Task {
    /**
     * Works on a partition until the thread is interrupted.
     *
     * @param partition the partition, from 0
     * @param handle the partition's lock, which the group releases
     * @throws Exception to make the member leave the group
     */
    void run(int partition, Handle handle) throws Exception;
  }

  /**
   * Joins the group as a new member, and calls {@code work} on a new thread for each partition that the member gets.
   * That thread is interrupted when the partition must move, its lock is lost, or an operator asks for its release.
   * After a loss, the next owner may already be working, so fence writes with {@link Handle#token}.
   *
   * <p>If a task returns by itself, the member keeps the partition and does not call the task again. A member that
   * loses its session joins again, and outlasts an outage of any length. In every case, this method ends only after all
   * tasks have returned. It returns normally after {@link #close}.
   *
   * @param work the task
   * @throws Exception if a task throws while it holds its partition and has not been told to stop
   * @throws dev.holdfast.errors.HoldfastException with {@code CANCELLED} if the calling thread was interrupted, with
   *     {@code CLOSED} if the client was closed, with {@code PERMITS_MISMATCH} if other members use another number of
   *     partitions, and if a request is invalid or not permitted
   */
  void run(Task work) throws Exception;

  /**
   * Like {@link #run}, but returns at once. Cancelling the future makes the member leave in the background.
   *
   * @param work the task, which may block
   * @return a future that completes when the member has left
   */
  CompletableFuture<Void> runAsync(Task work);

  /**
   * Makes the members that were started through this object leave, and waits for that for up to the
   * {@linkplain Holdfast.Builder#closeTimeout close timeout}. Later runs fail with {@code CLOSED}.
   */
  @Override
  void close();
}
