package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanBuilder;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** HF-11.9: an exception at any step of an acquire leaves neither a request nor a grant behind. */
class InjectedFailureTest {
  private final HoldfastClient other = TestServer.connect();
  private final String name = name();

  @AfterEach
  void close() {
    other.closeNow();
  }

  private void assertBecomesFree() {
    eventually("the lock is free", () -> other.getLock(name).holdersTotal() + other.getLock(name).waitersTotal() == 0);
  }

  /** Returns a tracer that throws at one step, such as "start holdfast hold". */
  private static OpenTelemetry failingAt(String step) {
    return failing(OpenTelemetry.class, OpenTelemetrySdk.builder().build(), "", step);
  }

  /** Wraps the tracing API, because OpenTelemetry's SDK catches the exceptions of its span processors. */
  private static <T> T failing(Class<T> type, Object target, String span, String step) {
    return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (_, method, args) -> {
      if (step.equals(method.getName().replace("startSpan", "start") + " " + span)) {
        throw new IllegalStateException(step);
      }
      Object result = method.invoke(target, args);
      Class<?> returned = method.getReturnType();
      return List.of(Tracer.class, SpanBuilder.class, Span.class).contains(returned)
          ? failing(returned, result, target instanceof Tracer ? (String) args[0] : span, step) : result;
    }));
  }

  @Test
  void tracerThrows() {
    for (String step : List.of("start holdfast acquire", "start holdfast hold", "end holdfast acquire")) {
      try (HoldfastClient client = TestServer.builder().openTelemetry(failingAt(step)).build()) {
        assertThrows(IllegalStateException.class, client.lock(name)::acquire);
        assertBecomesFree();
        Throwable e = assertThrows(CompletionException.class, client.lock(name).acquireAsync()::join).getCause();
        assertEquals(step, e.getMessage());
        assertBecomesFree();
      }
    }
  }

  @Test
  void tracerAndExecutorCannotPreventRelease() {
    try (HoldfastClient client = TestServer.builder().openTelemetry(failingAt("end holdfast hold"))
        .executor(task -> {
          throw new IllegalStateException("broken executor");
        }).build()) {
      client.lock(name).acquireAsync().join().close();
      assertEquals(0, other.getLock(name).holdersTotal());
    }
  }

  @Test
  void poolHasNoSpareThread() throws Exception {
    ForkJoinPool full = new ForkJoinPool(1, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null, false, 1, 1, 1, null,
        1, TimeUnit.MINUTES);
    try (HoldfastClient client = TestServer.connect()) {
      Handle reader = client.lock(name).shared().acquireAsync().get();
      Handle blocker = other.lock(name).shared().acquire();
      for (Runnable wait : List.<Runnable>of(client.lock(name)::acquire, client.lock(name).asLock()::lock,
          reader::upgrade)) {
        CompletableFuture<Void> task = CompletableFuture.runAsync(wait, full);
        assertInstanceOf(RejectedExecutionException.class,
            assertThrows(CompletionException.class, task::join).getCause());
      }
      blocker.close();
      client.lock(name).shared().acquire().close(); // queues behind any request that was left
      assertEquals(Mode.SHARED, reader.claims().get(0).mode());
      CompletableFuture.runAsync(reader::close, full).get();
      assertBecomesFree();
    } finally {
      full.shutdownNow();
    }
  }
}
