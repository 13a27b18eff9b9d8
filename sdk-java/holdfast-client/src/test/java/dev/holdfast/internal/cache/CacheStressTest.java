package dev.holdfast.internal.cache;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.internal.cache.CacheFixture.CACHED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.HoldfastLock;
import dev.holdfast.Mode;
import dev.holdfast.TestServer;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.cache.CacheFixture.Flavor;
import dev.holdfast.internal.cache.CacheFixture.Use;
import dev.holdfast.internal.common.Config;
import java.time.Duration;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Checks exclusion on uses while threads of two clients mix all flavors, modes, nesting, limits and cancellation. */
@Tag("e2e")
class CacheStressTest {
  private static final int THREADS = 8;
  private static final int STEPS = 400;
  private static final Set<Reason> BUSY = Set.of(Reason.HELD, Reason.WAIT_LIMIT_REACHED, Reason.SUSPENDED);

  private final String root = TestServer.name();
  private final List<Resource> resources = IntStream.range(0, 3).mapToObj(i -> new Resource(root + "/" + i)).toList();
  /** Each step skips 2 ms, so that reuse deadlines and cooling-off periods pass often on a fast machine too. */
  private final AtomicLong skipped = new AtomicLong();
  private final Set<Long> grants = ConcurrentHashMap.newKeySet();
  private final AtomicInteger uses = new AtomicInteger();

  /** What a lock protects. It fails on a conflicting access, and on a writer's token that is older than the last. */
  private static final class Resource {
    final String name;
    private int readers;
    private int writers;
    private long token;

    Resource(String name) {
      this.name = name;
    }

    synchronized void enter(Mode mode, long writersToken) {
      assertEquals(0, writers + (mode == Mode.SHARED ? 0 : readers), name + ": conflicting uses");
      if (mode == Mode.SHARED) {
        readers++;
      } else {
        assertTrue(writersToken >= token, name + ": token " + writersToken + " after " + token);
        token = writersToken;
        writers++;
      }
    }

    synchronized void leave(Mode mode) {
      readers -= mode == Mode.SHARED ? 1 : 0;
      writers -= mode == Mode.SHARED ? 0 : 1;
    }
  }

  private HoldfastClient connect() {
    Config config = new Config();
    config.endpoints.add(TestServer.url());
    config.ttl = Duration.ofHours(1);
    config.callTimeout = Duration.ofMinutes(5);
    long start = System.nanoTime();
    config.clock = () -> System.nanoTime() - start + skipped.get();
    return new ClientImpl(config);
  }

  @ParameterizedTest
  @ValueSource(longs = {1, 2})
  void usesNeverOverlapAndNothingLeaks(long seed) {
    try (HoldfastClient busy = connect(); HoldfastClient rare = connect()) {
      List<CompletableFuture<Void>> threads = IntStream.range(0, THREADS).mapToObj(i ->
          CompletableFuture.runAsync(() -> {
            Random random = new Random(seed * THREADS + i);
            for (int step = 0; step < STEPS; step++) {
              step(random.nextInt(200) == 0 ? rare : busy, random);
            }
          }, task -> (i % 2 == 0 ? Thread.ofPlatform().daemon() : Thread.ofVirtual()).start(task))).toList();
      threads.forEach(CompletableFuture::join);
      eventually("all grants are released", () -> busy.getLock(root).holdersTotal() == 0);
    }
    assertTrue(uses.get() > grants.size(), "no grant was reused in " + uses + " uses");
  }

  private void step(HoldfastClient client, Random random) {
    skipped.addAndGet(2_000_000);
    Resource resource = resources.get(random.nextInt(resources.size()));
    boolean mostlyRead = resource == resources.getFirst();
    Mode mode = mostlyRead == (random.nextInt(200) > 0) ? Mode.SHARED : Mode.EXCLUSIVE;
    AcquireOptions options = switch (random.nextInt(300)) {
      case 0 -> CACHED.waitLimit(Duration.ZERO);
      case 1 -> CACHED.waitLimit(Duration.ofMillis(1));
      case 2 -> CACHED.cached(false);
      default -> CACHED;
    };
    HoldfastLock lock = client.reentrantLock(resource.name).mode(mode).with(options);
    if (random.nextInt(50) == 0) {
      CompletableFuture<Handle> cancelled = lock.acquireAsync();
      Thread.yield();
      cancelled.cancel(false);
      return;
    }
    Flavor flavor = Flavor.values()[random.nextInt(Flavor.values().length)];
    Use use;
    try {
      use = flavor.acquire(lock);
    } catch (HoldfastException | CompletionException e) {
      if (options.waitLimit().isPresent() && (e instanceof CompletionException ? e.getCause() : e)
          instanceof HoldfastException known && BUSY.contains(known.reason())) {
        return;
      }
      throw e;
    }
    try {
      work(use.handle(), lock.with(CACHED), resource, mode, random);
    } finally {
      use.release().run();
    }
  }

  private void work(Handle handle, HoldfastLock lock, Resource resource, Mode mode, Random random) {
    uses.incrementAndGet();
    grants.add(handle.grantId());
    resource.enter(mode, handle.token());
    int choice = random.nextInt(100);
    if (choice == 0) {
      handle.renew();
    } else if (choice < 10 && mode == Mode.EXCLUSIVE) {
      try (Handle inner = lock.acquire(CACHED.parent(handle))) {
        assertEquals(handle.token(), inner.token());
        if (choice == 1) {
          lock.acquire(AcquireOptions.defaults().parent(inner)).close();
        }
      }
    } else if (choice < 40) {
      Thread.yield();
    }
    resource.leave(mode);
  }
}
