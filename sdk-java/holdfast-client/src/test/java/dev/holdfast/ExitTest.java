package dev.holdfast;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static dev.holdfast.TestServer.url;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** HF-11.9: exiting the JVM never releases a lock whose work may be running. */
@Tag("e2e")
class ExitTest {
  @AutoClose private final HoldfastClient observer = TestServer.connect();
  private final String name = name();

  private boolean isHeld(String lockName) {
    return observer.getLock(lockName).holdersTotal() > 0;
  }

  /** Takes locks below the name {@code args[1]}, and then ends as {@code args[2]} says. */
  static final class Program {
    private Program() {}

    public static void main(String[] args) throws Exception {
      HoldfastClient client = TestServer.realTime(args[0]).closeTimeout(Duration.ofHours(1)).build();
      CountDownLatch exiting = new CountDownLatch(1);
      Runtime.getRuntime().addShutdownHook(new Thread(exiting::countDown));
      Handle main = client.lock(args[1] + "/main").acquire();
      client.election(args[1] + "-leader").campaign("for life").lost();
      Thread ended = new Thread(() -> client.lock(args[1] + "-abandoned").acquire().lost());
      ended.start();
      ended.join();
      if (args[2].equals("alone")) {
        client.lock(args[1] + "/async").acquireAsync().join().lost();
        client.lock(args[1] + "/idle").acquire(AcquireOptions.defaults().cached(true).transferable()).close();
        System.out.println("started");
        return;
      }
      CountDownLatch started = new CountDownLatch(1);
      Thread worker = new Thread(new FutureTask<>(() -> {
        try (Handle work = client.lock(args[1] + "/worker").acquire()) {
          started.countDown();
          exiting.await();
          System.out.println("exiting");
          System.in.read();
          client.lock(args[1] + "/late").acquire(AcquireOptions.defaults().transferable()).close();
          return work.isHeld();
        }
      }));
      worker.setDaemon(args[2].equals("return"));
      worker.start();
      started.await();
      System.out.println("started");
      if (args[2].equals("exit")) {
        System.exit(0);
      } else if (args[2].equals("callback")) {
        main.close();
        client.lock(args[1] + "-async").acquireAsync().thenRunAsync(() -> System.exit(0), task -> {
          Thread daemon = new Thread(task);
          daemon.setDaemon(true);
          daemon.start();
        }).join();
      } else if (args[2].equals("signal")) {
        worker.join();
        main.close();
      }
    }
  }

  /** Calls {@code System.exit} under the lock {@code args[1]}, at the point that {@code args[2]} names. */
  static final class ExitingProgram {
    private ExitingProgram() {}

    /** Exits while another thread is in the program's code, so that the hook cannot release all locks. */
    private static CompletableFuture<Void> exitUnder(Handle handle) {
      CompletableFuture<Void> running = new CompletableFuture<>();
      Thread.ofPlatform().daemon().start(() -> {
        running.complete(null);
        new CompletableFuture<>().join();
      });
      running.join();
      handle.check();
      System.exit(3);
      return running;
    }

    public static void main(String[] args) throws Exception {
      HoldfastClient client = TestServer.realTime(args[0]).closeTimeout(Duration.ofHours(1)).build();
      HoldfastLock lock = client.lock(args[1]);
      System.out.println("started");
      switch (args[2]) {
        case "closeNow" -> {
          lock.acquire().lost().thenRun(() -> System.exit(3));
          client.closeNow();
          new CountDownLatch(1).await();
        }
        case "lead" -> client.election(args[1]).lead("one", ExitingProgram::exitUnder);
        case "group" -> client.group(args[1], 1).run((partition, handle) -> exitUnder(handle));
        case "block" -> lock.withLockAsync(ExitingProgram::exitUnder).join();
        case "shared" -> lock.withLockAsync(handle -> {
          CompletableFuture.runAsync(handle::check, task -> new Thread(task).start()).join();
          return exitUnder(handle);
        }).join();
        default -> throw new IllegalArgumentException(args[2]);
      }
    }
  }

  private Process start(String ending) throws IOException {
    return start(Program.class, ending);
  }

  private Process start(Class<?> program, String ending) throws IOException {
    Process process = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
        "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"),
        program.getName(), url(), name, ending).redirectError(ProcessBuilder.Redirect.DISCARD).start();
    process.onExit().orTimeout(HANG_LIMIT.toSeconds(), TimeUnit.SECONDS)
        .whenComplete((ended, e) -> process.destroyForcibly());
    assertEquals("started", process.inputReader().readLine());
    return process;
  }

  @Test
  void finishedProgramReleasesItsLocksExceptThoseOfDaemons() throws Exception {
    assertEquals(0, start("return").waitFor());
    assertEquals(List.of(false, true, true),
        List.of(isHeld(name + "/main"), isHeld(name + "/worker"), isHeld(name + "-leader")));
  }

  @Test
  void programWithNoRunningThreadReleasesAllItsLocks() throws Exception {
    assertEquals(0, start("alone").waitFor());
    assertFalse(isHeld(name) || isHeld(name + "-leader") || isHeld(name + "-abandoned"));
  }

  @Test
  void exitReleasesTheLocksOfItsCallerAndWaitsForWorkers() throws Exception {
    Process process = start("exit");
    eventually("the caller's lock is released", () -> !isHeld(name + "/main"));
    assertTrue(isHeld(name + "/worker"));
    process.getOutputStream().close();
    assertEquals(0, process.waitFor());
    assertFalse(isHeld(name));
  }

  @Test
  void exitFromACallbackDoesNotWaitForItsHandle() throws Exception {
    Process process = start("callback");
    process.getOutputStream().close();
    assertEquals(0, process.waitFor());
  }

  @Test
  void signalWaitsForAllWork() throws Exception {
    Process process = start("signal");
    process.toHandle().destroy();
    assertEquals("exiting", process.inputReader().readLine());
    assertTrue(isHeld(name + "/main") && isHeld(name + "/worker"));
    process.getOutputStream().close();
    assertEquals(128 + 15, process.waitFor());
    assertFalse(isHeld(name));
    assertTrue(isHeld(name + "-leader") && isHeld(name + "-abandoned"));
  }

  @Test
  void exitDuringCloseNowStillReleases() throws Exception {
    assertEquals(3, start(ExitingProgram.class, "closeNow").waitFor());
    assertFalse(isHeld(name));
  }

  @Test
  void exitReleasesTheBlocksOfItsCaller() throws Exception {
    for (String ending : List.of("lead", "group", "block")) {
      assertEquals(3, start(ExitingProgram.class, ending).waitFor(), ending);
      assertFalse(isHeld(name), ending);
    }
  }

  @Test
  void exitKeepsABlockWhoseHandleAnotherThreadHasUsed() throws Exception {
    assertEquals(3, start(ExitingProgram.class, "shared").waitFor());
    assertTrue(isHeld(name));
  }
}
