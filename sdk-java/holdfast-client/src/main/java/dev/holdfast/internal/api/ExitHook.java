package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Log;
import java.util.Set;

/**
 * The shutdown hook of a client that has opened a session (HF-11.9). What it does depends on why the JVM exits:
 *
 * <ul>
 *   <li>The last non-daemon thread has ended: it releases the locks of threads that have ended.
 *   <li>A thread called {@code System.exit}: it releases that thread's locks, and waits for those of the other
 *       non-daemon threads.
 *   <li>A signal arrived: the program was still running, so the hook waits for all locks that are held at that time,
 *       except leaderships and those of threads that have ended. Waiting would not end those.
 * </ul>
 *
 * <p>It waits for at most the close timeout, and the locks that remain expire. It never closes the client, because
 * the hooks of frameworks run at the same time and may still need it.
 */
final class ExitHook extends Thread {
  private final ClientCore core;
  private Thread initiator; // written before this thread starts

  ExitHook(ClientCore core) {
    super(null, null, "holdfast-exit", 0, false);
    this.core = core;
  }

  void register() {
    try {
      Runtime.getRuntime().addShutdownHook(this);
    } catch (IllegalStateException | SecurityException e) {
      Log.async(System.Logger.Level.DEBUG, "no shutdown hook; locks that are held at exit will expire", e);
    }
  }

  void unregister() {
    try {
      Runtime.getRuntime().removeShutdownHook(this);
    } catch (IllegalStateException | SecurityException e) {
      Log.async(System.Logger.Level.TRACE, "the shutdown hook cannot be removed", e);
    }
  }

  /** The JVM starts its hooks from the thread that began the shutdown, which never returns to the application. */
  @Override
  public void start() {
    initiator = currentThread();
    super.start();
  }

  @Override
  public void run() {
    Set<HandleImpl> held = Set.copyOf(core.openHandles.list()); // a busy program never stops acquiring others
    core.openHandles.list().stream().filter(this::isUnused).forEach(handle -> handle.startRelease(false));
    core.openHandles.awaitNone(handle -> held.contains(handle) && isRunning(handle),
        Await.saturatedNanos(core.config.closeTimeout));
    core.flush();
  }

  private boolean isUnused(HandleImpl handle) {
    // While other threads run, they may rely on a lock that was taken for the whole process by a thread that ended.
    boolean finished = initiator.getName().startsWith("DestroyJavaVM");
    return handle.thread == initiator || finished && handle.isAbandoned();
  }

  private boolean isRunning(HandleImpl handle) {
    boolean signalled = initiator.getName().startsWith("SIG"); // such as "SIGTERM handler"
    return !handle.leadership && !handle.isAbandoned()
        && (signalled || handle.thread != null && !handle.thread.isDaemon());
  }
}
