package dev.holdfast;

import static dev.holdfast.BlockingTest.spawn;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** The client reacts to a loss or a release request while a listener occupies the only thread of its executor. */
class ListenerTest {
  private final ExecutorService executor = Executors.newSingleThreadExecutor();
  private final HoldfastClient client =
      TestServer.builder().executor(executor).closeTimeout(Duration.ofHours(1)).build();
  private final HoldfastClient other = TestServer.connect();
  private final String name = name();
  private final CompletableFuture<Handle> started = new CompletableFuture<>();
  private final CompletableFuture<Void> interrupted = new CompletableFuture<>();
  private final CompletableFuture<Void> resume = new CompletableFuture<>();

  @AfterEach
  void close() {
    resume.complete(null);
    client.closeNow();
    other.closeNow();
    executor.shutdown();
  }

  private void work(Handle handle) {
    started.complete(handle);
    try {
      Thread.sleep(Long.MAX_VALUE);
    } catch (InterruptedException e) {
      interrupted.complete(null);
    }
  }

  /** Waits for the task to start, and blocks the executor with the listener of another lock. */
  private Handle blockExecutor() throws Exception {
    Handle handle = started.get();
    Handle unrelated = client.lock(name()).acquire(AcquireOptions.defaults().transferable());
    CompletableFuture<Void> blocked = new CompletableFuture<>();
    unrelated.lost().thenRun(() -> {
      blocked.complete(null);
      resume.join();
    });
    other.admin().revokeGrant(unrelated.ref(), "test");
    blocked.get();
    return handle;
  }

  @Test
  void lossInterruptsALeader() throws Exception {
    client.election(name).leadAsync("one", this::work);
    other.admin().revokeGrant(blockExecutor().ref(), "test");
    interrupted.get();
  }

  @Test
  void releaseRequestInterruptsAPartition() throws Exception {
    client.group(name, 1).runAsync((partition, handle) -> work(handle));
    other.admin().requestRelease(blockExecutor().ref(), "test", Duration.ZERO);
    interrupted.get();
  }

  @Test
  void closeDoesNotWaitForALostHandleOrItsListener() throws Exception {
    started.complete(client.lock(name).acquire());
    Handle handle = blockExecutor();
    CompletableFuture<LostReason> lost = handle.lost().toCompletableFuture();
    other.admin().revokeGrant(handle.ref(), "test");
    spawn(Executors.callable(() -> client.close())).get();
    assertFalse(lost.isDone(), "listeners run on the executor");
    resume.complete(null);
    lost.get();
  }
}
