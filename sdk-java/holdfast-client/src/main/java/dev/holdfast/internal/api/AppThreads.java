package dev.holdfast.internal.api;

import dev.holdfast.internal.common.Platform;
import java.util.Map;
import java.util.stream.Stream;

/** Tells the {@link ExitHook} whether any of the program's code can still be running. */
final class AppThreads {
  private static final long POLL_INTERVAL = 5_000_000;

  private AppThreads() {}

  /** Waits up to {@code nanos} for the other shutdown hooks, once no ordinary non-daemon thread is left. */
  static void awaitHooks(Platform platform, Thread initiator, long nanos) throws InterruptedException {
    long startedAt = platform.nanoTime();
    // The initiator starts all hooks, and then waits for them.
    while (platform.nanoTime() - startedAt < nanos && (initiator.getState() != Thread.State.WAITING
        || Thread.getAllStackTraces().keySet().stream().anyMatch(t -> !t.isDaemon() && isOther(t, initiator)))) {
      platform.sleep(POLL_INTERVAL);
    }
  }

  /** Reports whether a thread other than the initiator is in code that belongs to neither the JDK nor the client. */
  static boolean anyWorking(Thread initiator) {
    for (Map.Entry<Thread, StackTraceElement[]> entry : Thread.getAllStackTraces().entrySet()) {
      // Virtual threads are not listed, so a sign of their use counts as work.
      boolean servesVirtualThreads = entry.getKey().getName().startsWith("VirtualThread-");
      if (servesVirtualThreads
          || isOther(entry.getKey(), initiator) && Stream.of(entry.getValue()).anyMatch(AppThreads::isProgram)) {
        return true;
      }
    }
    return false;
  }

  private static boolean isOther(Thread thread, Thread initiator) {
    return thread != initiator && !(thread instanceof ExitHook);
  }

  private static boolean isProgram(StackTraceElement frame) {
    return Stream.of("java.", "javax.", "jdk.", "sun.", "com.sun.", "io.grpc.", "com.google.protobuf.",
        "com.google.common.", "io.perfmark.", "dev.failsafe.", "dev.holdfast.internal.")
        .noneMatch(frame.getClassName()::startsWith);
  }
}
