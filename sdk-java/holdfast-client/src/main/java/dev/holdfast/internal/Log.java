package dev.holdfast.internal;

import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * The log, for those who must not wait: its handlers are code of the user. They are called in order by a thread that
 * lives while there is something to write, and not by the executor, where they could stand before the signal of a loss.
 */
final class Log {
  static final System.Logger LOGGER = System.getLogger("dev.holdfast");
  private static final int WAITING_MOST = 1024; // messages; beyond that the oldest are dropped
  private static final Executor WRITER = new ThreadPoolExecutor(0, 1, 100, TimeUnit.MILLISECONDS,
      new LinkedBlockingQueue<>(WAITING_MOST), task -> ThreadTimers.daemon(task, "holdfast-log"),
      new ThreadPoolExecutor.DiscardOldestPolicy());

  private Log() {}

  /** Has a message written soon; the cause may be null. */
  static void soon(Level level, String message, Throwable cause) {
    if (LOGGER.isLoggable(level)) {
      WRITER.execute(() -> LOGGER.log(level, message, cause));
    }
  }
}
