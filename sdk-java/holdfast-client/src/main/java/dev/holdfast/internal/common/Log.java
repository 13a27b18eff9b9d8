package dev.holdfast.internal.common;

import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Asynchronous logging. Log handlers are user code and may block, so they run in order on a dedicated thread that
 * exits when idle. On the client's executor they could delay a loss notification.
 */
public final class Log {
  public static final System.Logger LOGGER = System.getLogger("dev.holdfast");
  private static final int MAX_QUEUED = 1024; // the oldest messages are dropped on overflow
  private static final Executor WRITER = new ThreadPoolExecutor(0, 1, 100, TimeUnit.MILLISECONDS,
      new LinkedBlockingQueue<>(MAX_QUEUED), task -> Platform.SYSTEM.newDaemon(task, "holdfast-log"),
      new ThreadPoolExecutor.DiscardOldestPolicy());

  private Log() {}

  /** Queues a message. The cause may be null. */
  public static void async(Level level, String message, Throwable cause) {
    if (LOGGER.isLoggable(level)) {
      WRITER.execute(() -> LOGGER.log(level, message, cause));
    }
  }
}
