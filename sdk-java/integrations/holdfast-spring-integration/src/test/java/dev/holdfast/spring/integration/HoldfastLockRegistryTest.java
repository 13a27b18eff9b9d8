package dev.holdfast.spring.integration;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.testing.Server;
import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

@Timeout(120)
class HoldfastLockRegistryTest {
  @AutoClose private static final Server SERVER = Server.start();

  @AutoClose("closeNow") private final HoldfastClient client = newClient();
  @AutoClose("closeNow") private final HoldfastClient otherClient = newClient();
  private final HoldfastLockRegistry registry = new HoldfastLockRegistry(client);
  private final HoldfastLockRegistry other = new HoldfastLockRegistry(otherClient);

  private static HoldfastClient newClient() {
    return Holdfast.builder().endpoint(SERVER.url()).ttl(Duration.ofHours(2)).callTimeout(Duration.ofMinutes(2))
        .build();
  }

  @Test
  void locksForOneKeyAreInterchangeableAndReentrant() throws Exception {
    registry.obtain("a").lock();
    assertThat(registry.executeLocked("a", () -> "nested")).isEqualTo("nested");
    assertThat(other.obtain("a").tryLock(10, TimeUnit.MILLISECONDS)).isFalse();
    registry.obtain("a").unlock();
    assertThat(other.obtain("a").tryLock()).isTrue();
  }

  @Test
  void lockBelongsToItsThread() {
    RegistryLock lock = registry.obtain("a");
    lock.lock();
    CompletableFuture.runAsync(() -> {
      assertThat(lock.tryLock()).isFalse();
      assertThatThrownBy(lock::unlock).isInstanceOf(IllegalMonitorStateException.class);
      assertThatThrownBy(() -> registry.renewLock("a")).isInstanceOf(IllegalMonitorStateException.class);
    }, task -> new Thread(task).start()).join();
  }

  /** HF-4.14. */
  @Test
  void suspendedTryLockThrows() throws Exception {
    Process freeze = new ProcessBuilder(System.getenv("HOLDFAST_BIN"), "freeze", "lock-registry/frozen",
        "--reason=migration", "--endpoints=" + SERVER.url()).start();
    assertThat(freeze.waitFor()).isZero();
    RegistryLock lock = registry.obtain("frozen");
    assertThatThrownBy(lock::tryLock).isInstanceOf(UnavailableException.class);
    assertThatThrownBy(() -> lock.tryLock(1, TimeUnit.MILLISECONDS)).isInstanceOf(UnavailableException.class);
  }

  /** HF-11.36. */
  @Test
  void lazyResultsAndDefaultTextAreRefused() {
    assertThatThrownBy(() -> registry.executeLocked("a", () -> Stream.of(1))).hasMessageContaining("lazily");
    assertThatThrownBy(() -> registry.executeLocked("a", Duration.ofMinutes(2), () -> new CompletableFuture<>()))
        .hasMessageContaining("not completed");
    assertThat(registry.obtain("a").handle()).isEmpty();
    assertThatThrownBy(registry.obtain("order-com.example.Order@5ca881b5")::lock).hasMessageContaining("default text");
  }

  @Test
  void keysAreFlatStrings() {
    registry.obtain("a/b").lock();
    assertThat(client.getLock("lock-registry/a%2Fb").holdersTotal()).isEqualTo(1);
    assertThat(other.obtain("a").tryLock()).isTrue();
    assertThatThrownBy(() -> registry.obtain(42)).hasMessage("lockKey: expected a String, got java.lang.Integer");
  }

  @Test
  void expiryIsReportedUntilUnlock() throws Exception {
    registry.obtain("a").lock(Duration.ofMinutes(10));
    SERVER.advance(Duration.ofMinutes(10));
    registry.obtain("a").handle().orElseThrow().lost().toCompletableFuture().get();
    long next = other.executeLocked("a", () -> other.obtain("a").handle().orElseThrow().token());
    assertThat(next).isGreaterThan(registry.obtain("a").handle().orElseThrow().token());
    assertThatThrownBy(() -> registry.obtain("a").lock()).isInstanceOf(LostException.class);
    assertThatThrownBy(() -> registry.renewLock("a")).isInstanceOf(IllegalStateException.class);
    assertThatThrownBy(() -> registry.obtain("a").unlock()).isInstanceOf(ConcurrentModificationException.class);
    assertThat(registry.obtain("a").tryLock()).isTrue();
  }

  @Test
  void renewalChangesTheTtl() throws Exception {
    assertThat(registry.obtain("a").tryLock(Duration.ZERO, Duration.ofMinutes(10))).isTrue();
    Handle handle = registry.obtain("a").handle().orElseThrow();
    assertThat(handle.remaining()).isLessThan(Duration.ofMinutes(10));
    registry.renewLock("a", Duration.ofHours(1));
    assertThat(handle.remaining()).isBetween(Duration.ofMinutes(50), Duration.ofHours(1));
    registry.obtain("a").unlock();
  }

  @Test
  void leaderInitiatorStepsDownAfterALossAndCampaignsAgain() throws Exception {
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    var initiator = new LockRegistryLeaderInitiator(registry, new DefaultCandidate("one", "leader") {
      @Override
      public void onGranted(Context context) {
        events.add("granted");
      }

      @Override
      public void onRevoked(Context context) {
        events.add("revoked");
      }
    });
    initiator.start();
    try {
      assertThat(events.take()).isEqualTo("granted");
      otherClient.admin().revokeSession(client.sessionId(), "test");
      assertThat(events.take()).isEqualTo("revoked");
      assertThat(events.take()).isEqualTo("granted");
      assertThat(other.obtain("leader").tryLock()).isFalse();
    } finally {
      initiator.destroy();
    }
    assertThat(other.obtain("leader").tryLock(1, TimeUnit.MINUTES)).isTrue();
  }
}
