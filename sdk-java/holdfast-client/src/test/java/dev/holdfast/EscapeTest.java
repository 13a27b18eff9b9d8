package dev.holdfast;

import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.DefaultText;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SubmissionPublisher;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** HF-11.36: work does not escape its lock through a lazy result or an unstable name. */
class EscapeTest {
  private final HoldfastClient client = TestServer.connect();
  private final String name = name();
  private final HoldfastLock lock = client.lock(name);

  @AfterEach
  void close() {
    client.closeNow();
  }

  @Test
  void helpersRefuseLazyResultsAfterReleasing() {
    for (Object lazy : List.of(Stream.of(1), IntStream.of(1), List.of(1).iterator(), new CompletableFuture<>(),
        new CompletableFuture<>().minimalCompletionStage(), new FutureTask<>(() -> 1), new SubmissionPublisher<>(),
        List.of(1, new CompletableFuture<>()), Map.of(1, Stream.of(1)), Optional.of(Stream.of(1)),
        new Object[] {null, new CompletableFuture<>()})) {
      assertFails(Reason.INVALID_ARGUMENT, () -> client.run(() -> lock.acquire().isHeld() ? lazy : null));
      CompletableFuture<Object> result = CompletableFuture.completedFuture(lazy);
      for (var block : List.of(lock.withLockAsync(handle -> result), client.runAsync(owner -> result))) {
        assertReason(Reason.INVALID_ARGUMENT, assertThrows(ExecutionException.class, block::get).getCause());
      }
      assertEquals(0, client.getLock(name).holdersTotal());
    }
  }

  @Test
  void aRunningThreadIsRefused() throws Exception {
    CompletableFuture<Void> finish = new CompletableFuture<>();
    Thread worker = new Thread(finish::join);
    worker.start();
    try {
      assertFails(Reason.INVALID_ARGUMENT, () -> client.run(() -> worker));
    } finally {
      finish.complete(null);
    }
    worker.join();
    assertSame(worker, client.run(() -> worker));
  }

  @Test
  void completeResultsAreReturned() throws Exception {
    for (Object value : List.of("text", List.of(1), CompletableFuture.completedFuture(1),
        CompletableFuture.completedStage(1), List.of(CompletableFuture.completedFuture(1)), Thread.currentThread())) {
      assertSame(value, client.run(() -> value));
    }
  }

  @Test
  void defaultTextIsRefused() {
    for (String text : List.of("java.lang.Object@1b6d3586", "com.example.Order@5ca881b5", "App$Order@4e25154f",
        "[B@6d06d69c", "[Ljava.lang.String;@7852e922", "App$$Lambda$14/0x0000000800c03000@5caf905d",
        "jdk.proxy2.$Proxy12@70dea4e", "Key[order=com.example.Order@33909752]", "id_java.lang.Object@55f96302.lock")) {
      assertFails(Reason.INVALID_ARGUMENT, () -> client.lock("orders/" + text).acquire());
      assertTrue(DefaultText.occursIn("orders/" + Holdfast.escapeSegment(text) + "/items"), text);
    }
  }

  @Test
  void realNamesAreAccepted() {
    for (String text : List.of("ann@example.com", "ann.Lee@12345.com", "Bob@deface.org", "Build@20240105",
        "MyRepo@1b6d358", "github.com/acme/app@5ca881b5", "org.acme.Service@2", "app@sha256:5ca881b5")) {
      assertFalse(DefaultText.occursIn(text) || DefaultText.occursIn(Holdfast.escapeSegment(text)), text);
    }
  }
}
