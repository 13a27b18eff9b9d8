package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Log;
import java.util.Set;

/**
 * The shutdown hook of a client that has opened a session (HF-11.9). What it does depends on why the JVM exits:
 *
 * <ul>
 *   <li>The last non-daemon thread has ended: it releases the locks of threads that have ended.
 *   <li>A thread called {@code System.exit}: it releases that thread's locks, including those of the task or
 *       asynchronous block that it runs, and waits for those of the other non-daemon threads.
 *   <li>A signal arrived: the program was still running, so the hook waits for all locks that are held at that time,
 *       except leaderships and those of threads that have ended. Waiting would not end those.
 * </ul>
 *
 * <p>In the first two cases, it finally releases all other locks if no thread is left in the program's code. Until
 * then, it also keeps a handle that a second thread has used.
 *
 * <p>In every case, it first releases the idle cached grants, and turns caching off. It ends by waiting for a
 * close that is already ending the session.
 *
 * <p>It waits for at most the close timeout, and the locks that remain expire. It never closes the client, because
 * the hooks of frameworks run at the same time and may still need it.
 */
final class ExitHook extends Thread {
  private final ClientCore core;
  private Thread initiator; // written before this thread starts
  private Caller caller; // the initiator and its blocks; written with it

  ExitHook(ClientCore core) {
    super(null, null, "holdfast-exit", 0, false);
    this.core = core;
  }

  void register() {
    try {
      core.platform.addShutdownHook(this);
    } catch (IllegalStateException | SecurityException e) {
      Log.async(System.Logger.Level.DEBUG, "no shutdown hook; locks that are held at exit will expire", e);
    }
  }

  void unregister() {
    try {
      core.platform.removeShutdownHook(this);
    } catch (IllegalStateException | SecurityException e) {
      Log.async(System.Logger.Level.TRACE, "the shutdown hook cannot be removed", e);
    }
  }

  /** The JVM starts its hooks from the thread that began the shutdown, which never returns to the application. */
  @Override
  public void start() {
    initiator = currentThread();
    caller = Caller.current(core);
    super.start();
  }

  @Override
  public void run() {
    core.cache.close();
    Set<HandleImpl> held = Set.copyOf(core.openHandles.list()); // a busy program never stops acquiring others
    core.openHandles.list().stream().filter(this::isUnused).forEach(handle -> handle.startRelease(false));
    if (caller.permit() != null) { // the member's other tasks are protected by the locks of their partitions
      caller.permit().startRelease(false);
    }
    long timeout = Await.saturatedNanos(core.config.closeTimeout);
    core.openHandles.awaitNone(handle -> held.contains(handle) && isRunning(handle), timeout);
    if (!isSignalled() && !core.openHandles.isEmpty() && isLastToRun(timeout)) {
      core.openHandles.list().forEach(handle -> handle.startRelease(false));
    }
    core.flush();
    core.awaitEnding();
  }

  private boolean isLastToRun(long timeout) {
    try {
      if (isFinished()) {
        AppThreads.awaitHooks(core.platform, initiator, timeout);
      }
      return !AppThreads.anyWorking(initiator);
    } catch (InterruptedException e) {
      interrupt();
      return false;
    }
  }

  private boolean isFinished() {
    return initiator.getName().startsWith("DestroyJavaVM");
  }

  private boolean isSignalled() {
    return initiator.getName().startsWith("SIG"); // such as "SIGTERM handler"
  }

  private boolean isUnused(HandleImpl handle) {
    // While other threads run, they may rely on a lock that was taken for the whole process by a thread that ended.
    return !handle.shared
        && (caller.isInside(handle) || isFinished() && handle.thread != null && !handle.thread.isAlive());
  }

  private boolean isRunning(HandleImpl handle) {
    return !handle.leadership && !handle.isAbandoned()
        && (isSignalled() || handle.thread != null && handle.thread != initiator && !handle.thread.isDaemon());
  }
}
