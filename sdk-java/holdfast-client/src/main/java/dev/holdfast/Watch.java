package dev.holdfast;

import java.time.Duration;
import java.util.Iterator;
import java.util.Optional;

/**
 * A stream of events that reconnects and resumes automatically until it is closed. Only one thread may read it.
 *
 * @param <T> the event type
 */
public interface Watch<T> extends AutoCloseable, Iterable<T> {
  /**
   * Blocks until the next event arrives.
   *
   * @return the event
   * @throws dev.holdfast.errors.HoldfastException with {@code COMPACTED} if events were missed, after which the next
   *     call resumes from the present (HF-9.3); with {@code CANCELLED} if the thread was interrupted, whose interrupt
   *     status stays set; and with {@code CLOSED} if the watch or the client was closed
   */
  T next();

  /**
   * Blocks until the next event arrives or the timeout elapses.
   *
   * @param timeout the maximum time to wait
   * @return the event, or empty on timeout
   */
  Optional<T> next(Duration timeout);

  /** Returns an infinite iterator that calls {@link #next()}. */
  @Override
  Iterator<T> iterator();

  /** Stops the watch. */
  @Override
  void close();
}
