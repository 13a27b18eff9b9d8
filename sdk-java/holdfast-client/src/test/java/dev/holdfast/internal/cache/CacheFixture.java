package dev.holdfast.internal.cache;

import static dev.holdfast.TestServer.eventually;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;
import dev.holdfast.LockView;
import dev.holdfast.Lockable;
import dev.holdfast.TestServer;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.LongPointData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;

/**
 * Two clients of a real server. Their clock stands still until a test advances it, so a slow machine cannot turn a hit
 * into a miss, or make a request give up on a recall.
 */
abstract class CacheFixture {
  static final AcquireOptions CACHED = AcquireOptions.defaults().cached(true);
  static final AcquireOptions BACKGROUND = CACHED.transferable();
  static final Duration TTL = TestServer.TTL;

  private final AtomicLong now = new AtomicLong();
  private final InMemoryMetricReader metrics = InMemoryMetricReader.create();
  private final OpenTelemetrySdk otel = OpenTelemetrySdk.builder()
      .setMeterProvider(SdkMeterProvider.builder().registerMetricReader(metrics).build()).build();
  final HoldfastClient client = connect(otel);
  final HoldfastClient other = connect(null);
  /** Reads and revokes. Its clock never moves. */
  final HoldfastClient operator = TestServer.connect();
  final String name = TestServer.name();
  final HoldfastLock lock = client.lock(name).with(CACHED);

  /** A handle, and the way to release it in its flavor. */
  record Use(Handle handle, Runnable release) {}

  /** The three ways to acquire and release a lock. */
  enum Flavor {
    BLOCKING, ASYNC, VIEW;

    Use acquire(Lockable lock) {
      if (this == VIEW) {
        LockView view = lock.asLock();
        view.lock();
        return new Use(view.handle().orElseThrow(), view::unlock);
      }
      Handle handle = this == ASYNC ? lock.acquireAsync().join() : lock.acquire();
      return new Use(handle, this == ASYNC ? () -> handle.releaseAsync().join() : handle::close);
    }

    /** Acquires and releases, and returns the token. */
    long cycle(Lockable lock) {
      Use use = acquire(lock);
      use.release.run();
      return use.handle.token();
    }
  }

  private HoldfastClient connect(OpenTelemetrySdk telemetry) {
    Config config = TestServer.config(TestServer.url());
    config.clock = now::get;
    config.openTelemetry = telemetry;
    return new ClientImpl(config);
  }

  @AfterEach
  void close() {
    client.closeNow();
    other.closeNow();
    operator.close();
    otel.close();
  }

  void advance(Duration time) {
    now.addAndGet(time.toNanos());
  }

  static long cycle(Lockable lock) {
    return Flavor.BLOCKING.cycle(lock);
  }

  /** Returns the value of the client's counter {@code holdfast.client.NAME}. */
  long count(String metric) {
    return metrics.collectAllMetrics().stream().filter(m -> m.getName().equals("holdfast.client." + metric))
        .flatMap(m -> m.getLongSumData().getPoints().stream()).mapToLong(LongPointData::getValue).sum();
  }

  boolean isMarked() {
    return operator.getLock(name).holders().stream().anyMatch(holder -> holder.grant().cached());
  }

  int holders() {
    return operator.getLock(name).holdersTotal();
  }

  void awaitFree() {
    eventually(name + " is free", () -> holders() == 0);
  }

  void awaitWaiters(int count) {
    eventually(count + " requests are queued", () -> operator.getLock(name).waitersTotal() == count);
  }
}
