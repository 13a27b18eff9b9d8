package dev.holdfast;

import dev.holdfast.info.Leader;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Elects one leader among those who campaign under a name. The leader is the holder of the lock of that
 * name; what it announces is the metadata of its grant.
 */
public interface Election {
  /**
   * Waits until this client leads. Do the leader's work while the handle is held.
   *
   * <p>Every campaign is a candidate of its own, so one that is called while it leads waits for itself to
   * resign.
   *
   * @param value what to announce
   * @return the handle of leadership
   */
  Handle campaign(String value);

  /**
   * {@link #campaign} without blocking. Cancelling the future ends the candidacy.
   *
   * @param value what to announce
   * @return the handle to come
   */
  CompletableFuture<Handle> campaignAsync(String value);

  /** Gives leadership up, if this client has it through this election; the next candidate leads. */
  void resign();

  /**
   * {@link #resign} without blocking.
   *
   * @return the end of the release
   */
  CompletableFuture<Void> resignAsync();

  /**
   * Tells who leads.
   *
   * @return empty if nobody does
   */
  Optional<Leader> leader();

  /**
   * {@link #leader} without blocking.
   *
   * @return the leader to come, empty if nobody leads
   */
  CompletableFuture<Optional<Leader>> leaderAsync();

  /**
   * The present leader and then each new one. It may skip those that lead for a moment. While the service is out
   * of reach {@link Watch#next(java.time.Duration)} may take up to one call timeout longer than its patience.
   *
   * @return the leaders as they come
   */
  Watch<Leader> observe();
}
