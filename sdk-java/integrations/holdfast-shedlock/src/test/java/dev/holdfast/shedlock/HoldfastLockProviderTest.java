package dev.holdfast.shedlock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.info.LockInfo;
import dev.holdfast.testing.Server;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Inherits ShedLock's basic and extensible suites, without overriding any of their tests. */
@Timeout(300)
class HoldfastLockProviderTest extends AbstractExtensibleLockProviderIntegrationTest {
  private static final Duration HOUR = Duration.ofHours(1);
  @AutoClose private static final Server SERVER = Server.start();
  private static int tests;

  @AutoClose("closeNow") private final HoldfastClient client = newClient();
  /** The suites use the same names in every test, and leave some of them locked. */
  private final String prefix = "test-" + ++tests;
  private final HoldfastLockProvider provider = new HoldfastLockProvider(client, prefix);

  private static HoldfastClient newClient() {
    return Holdfast.builder().endpoint(SERVER.url()).ttl(HOUR).callTimeout(Duration.ofMinutes(2)).build();
  }

  /** Keeps connection setup out of the suites' short deadlines. */
  @BeforeEach
  void connect() {
    client.lock(prefix).acquire().close();
  }

  @Override
  protected ExtensibleLockProvider getLockProvider() {
    return provider;
  }

  @Override
  protected void assertLocked(String name) {
    LockInfo lock = client.getLock(prefix + "/" + name);
    assertThat(lock.holdersTotal() + lock.tombstones().size()).as("%s", lock).isEqualTo(1);
  }

  /** The suites use durations below the minimum lease, so this allows for it and for a late expiry (HF-2.7). */
  @Override
  protected void assertUnlocked(String name) {
    client.lock(prefix + "/" + name).acquire(Duration.ofMillis(100 + 200)).close();
  }

  @Test
  void lockOutlivesItsSession() {
    HoldfastClient other = newClient();
    SimpleLock lock = new HoldfastLockProvider(other, prefix).lock(lockConfig("job")).orElseThrow();
    other.closeNow();
    assertThat(provider.lock(lockConfig("job"))).isEmpty();
    assertThat(lock.extend(HOUR, Duration.ZERO)).isEmpty();
  }

  @Test
  void lateUnlockLeavesTheNextRunLocked() {
    SimpleLock late = provider.lock(lockConfig("job", Duration.ofMinutes(10), Duration.ZERO)).orElseThrow();
    SERVER.advance(Duration.ofMinutes(10));
    assertUnlocked("job");
    assertThat(provider.lock(lockConfig("job"))).isPresent();
    late.unlock();
    assertLocked("job");
  }

  @Test
  void extensionCanRemoveLockAtLeastFor() {
    provider.lock(lockConfig("job", HOUR, HOUR)).orElseThrow().extend(HOUR, Duration.ZERO).orElseThrow().unlock();
    assertThat(provider.lock(lockConfig("job"))).isPresent();
  }

  @Test
  void interruptedJobUnlocks() {
    SimpleLock lock = provider.lock(lockConfig("job")).orElseThrow();
    Thread.currentThread().interrupt();
    lock.unlock();
    assertThat(Thread.interrupted()).isTrue();
    assertThat(provider.lock(lockConfig("job"))).isPresent();
  }

  /** KeepAliveLockProvider extends a lock on its own thread, and asynchronous jobs unlock on another (HF-11.5). */
  @Test
  void lockDoesNotBelongToItsThread() {
    SimpleLock lock = provider.lock(lockConfig("job")).orElseThrow();
    assertThat(provider.lock(lockConfig("job"))).isEmpty();
    Executor newThread = task -> new Thread(task).start();
    CompletableFuture.supplyAsync(() -> lock.extend(HOUR, Duration.ZERO).orElseThrow(), newThread)
        .thenAcceptAsync(SimpleLock::unlock, newThread).join();
    assertThat(provider.lock(lockConfig("job"))).isPresent();
  }

  @Test
  void namesAreNotHierarchical() {
    assertThat(provider.lock(lockConfig("a"))).isPresent();
    assertThat(provider.lock(lockConfig("a/b"))).isPresent();
    assertLocked("a%2Fb");
  }

  /** HF-4.14: an empty result would make every host skip the job. */
  @Test
  void suspendedRequestThrows() throws Exception {
    Process freeze = new ProcessBuilder(System.getenv("HOLDFAST_BIN"), "freeze", prefix, "--reason=migration",
        "--endpoints=" + SERVER.url()).start();
    assertThat(freeze.waitFor()).isZero();
    assertThatThrownBy(() -> provider.lock(lockConfig("job")))
        .isInstanceOf(LockException.class).hasMessageContaining("migration");
  }

  @Test
  void rejectedRequestThrows() {
    assertThatThrownBy(() -> provider.lock(lockConfig("job", Duration.ofDays(31), Duration.ZERO)))
        .isInstanceOf(LockException.class).hasCauseInstanceOf(HoldfastException.class);
  }
}
