package dev.holdfast.spring.boot;

import static org.assertj.core.api.Assertions.assertThat;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.shedlock.HoldfastLockProvider;
import dev.holdfast.spring.integration.HoldfastLockRegistry;
import dev.holdfast.testing.Server;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

@Timeout(120)
class ShutdownOrderTest {
  @AutoClose private static final Server SERVER = Server.start();

  /** The scheduler is created before the client, so Spring would destroy it after the client. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void jobKeepsItsLocksWhileTheSchedulerWaitsForIt(boolean ownClient) {
    ApplicationContextRunner runner = new ApplicationContextRunner()
        .withConfiguration(AutoConfigurations.of(HoldfastAutoConfiguration.class))
        .withPropertyValues("holdfast.endpoints=" + SERVER.url())
        .withBean(Scheduler.class).withBean(Job.class).withUserConfiguration(Scheduling.class);
    if (ownClient) {
      runner = runner.withBean("custom", HoldfastClient.class, () -> Holdfast.connect(SERVER.url()),
          definition -> definition.setDestroyMethodName("close"));
    }
    CompletableFuture<Scheduler> used = new CompletableFuture<>();
    runner.run(context -> {
      used.complete(context.getBean(Scheduler.class));
      used.join().jobStarted.await();
    });
    assertThat(used.join().heldAtEndOfJob).isCompletedWithValue(true);
    try (HoldfastClient next = Holdfast.connect(SERVER.url())) {
      LockProvider provider = new HoldfastLockProvider(next);
      provider.lock(new LockConfiguration(Instant.now(), "job", Duration.ofHours(1), Duration.ZERO))
          .orElseThrow().unlock();
    }
  }

  @Configuration(proxyBeanMethods = false)
  @EnableScheduling
  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  static class Scheduling {}

  /** Waits for its tasks when it is destroyed. */
  @SuppressWarnings("serial")
  static class Scheduler extends ThreadPoolTaskScheduler {
    final CountDownLatch jobStarted = new CountDownLatch(1);
    final CountDownLatch destroying = new CountDownLatch(1);
    final CompletableFuture<Boolean> heldAtEndOfJob = new CompletableFuture<>();

    Scheduler() {
      setWaitForTasksToCompleteOnShutdown(true);
      setAwaitTerminationSeconds(60);
    }

    @Override
    public void destroy() {
      destroying.countDown();
      super.destroy();
    }
  }

  static class Job {
    private final Scheduler scheduler;
    private final ObjectProvider<HoldfastLockRegistry> registry;

    Job(Scheduler scheduler, ObjectProvider<HoldfastLockRegistry> registry) {
      this.scheduler = scheduler;
      this.registry = registry;
    }

    @Scheduled(fixedDelay = 3_600_000)
    @SchedulerLock(name = "job")
    public void run() throws InterruptedException {
      HoldfastLockRegistry locks = registry.getObject();
      locks.executeLocked("account", () -> {
        scheduler.jobStarted.countDown();
        scheduler.destroying.await();
        scheduler.heldAtEndOfJob.complete(locks.obtain("account").handle().orElseThrow().isHeld());
      });
    }
  }
}
