package dev.holdfast.bench;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Lockable;
import dev.holdfast.Watch;
import dev.holdfast.info.LockEvent;
import java.util.concurrent.CompletableFuture;

/** The SDK. Watches, listings and closing always block, because they have no form with futures. */
final class SdkClient implements Client {
  private static final AcquireOptions CACHED = AcquireOptions.defaults().cached(true);

  private final HoldfastClient client;
  private final boolean futures;
  private final boolean cached;

  SdkClient(String[] endpoints, String flavor) {
    this.client = Holdfast.connect(endpoints);
    this.futures = flavor.equals("futures");
    this.cached = flavor.equals("cached");
  }

  private Lockable lock(Request request, String name) {
    return switch (request.operation()) {
      case "reentry" -> client.reentrantLock(name);
      case "shared" -> client.lock(name).shared();
      case "multi" -> client.lockAll(request.children().toArray(String[]::new));
      case "semaphore" -> client.semaphore(name, Request.PERMITS);
      default -> cached ? client.lock(name).with(CACHED) : client.lock(name);
    };
  }

  @Override
  public Action acquire(Request request, String name) {
    boolean election = request.operation().equals("election");
    Handle handle = election ? client.election(name).campaign("candidate") : lock(request, name).acquire();
    return handle::close;
  }

  @Override
  public CompletableFuture<Void> cycle(Request request, String name) throws Exception {
    if (!futures) {
      return Client.super.cycle(request, name);
    }
    if (request.operation().equals("election")) {
      return client.election(name).campaignAsync("candidate").thenCompose(Handle::releaseAsync);
    }
    return lock(request, name).withLockAsync(handle -> CompletableFuture.completedFuture(null));
  }

  @Override
  public Watcher watch(String name) {
    Watch<LockEvent> events = client.watch(name);
    events.next();
    return new Watcher(() -> {
      LockEvent event;
      do {
        event = events.next();
      } while (event.kind() != LockEvent.Kind.GRANTED);
    }, events::close);
  }

  @Override
  public long count(String prefix) {
    return client.listLocks(prefix).filter(lock -> !lock.name().equals(prefix)).count();
  }

  @Override
  public void close() {
    client.closeNow();
  }
}
