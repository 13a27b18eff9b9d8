package dev.holdfast.spring.integration;

import static org.assertj.core.api.Assertions.assertThat;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.testing.Server;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.integration.support.locks.RenewableLockRegistry;

/** Tests the interfaces of Spring Integration 7, against which the registry is not compiled. */
@Timeout(120)
class DistributedLockTest {
  record Service(RenewableLockRegistry<DistributedLock> locks) {}

  @Test
  void registryIsInjectedAsRegistryOfDistributedLocks() {
    try (Server server = Server.start(); HoldfastClient client = Holdfast.connect(server.url())) {
      new ApplicationContextRunner().withBean(HoldfastLockRegistry.class, () -> new HoldfastLockRegistry(client))
          .withBean(Service.class).run(context -> {
            RenewableLockRegistry<DistributedLock> locks = context.getBean(Service.class).locks();
            DistributedLock lock = locks.obtain("a");
            assertThat(lock.equals(lock)).isTrue();
            lock.lock(Duration.ofMinutes(1));
            locks.renewLock("a", Duration.ofHours(1));
            lock.unlock();
            assertThat(lock.tryLock(Duration.ZERO, Duration.ofMinutes(1))).isTrue();
            lock.unlock();
          });
    }
  }
}
