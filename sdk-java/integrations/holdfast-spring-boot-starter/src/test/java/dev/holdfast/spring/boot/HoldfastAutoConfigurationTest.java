package dev.holdfast.spring.boot;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.info.LockInfo;
import dev.holdfast.shedlock.HoldfastLockProvider;
import dev.holdfast.spring.integration.HoldfastLockRegistry;
import dev.holdfast.testing.Server;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.sdk.testing.junit5.OpenTelemetryExtension;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.FilteredClassLoader;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.core.io.UrlResource;
import org.springframework.integration.support.locks.DefaultLockRegistry;
import org.springframework.integration.support.locks.LockRegistry;
import org.springframework.scheduling.annotation.Async;

@Timeout(120)
class HoldfastAutoConfigurationTest {
  @AutoClose private static final Server SERVER = Server.start();

  private final ApplicationContextRunner runner = new ApplicationContextRunner()
      .withConfiguration(AutoConfigurations.of(HoldfastAutoConfiguration.class))
      .withPropertyValues("holdfast.endpoints=" + SERVER.url());

  @Test
  void propertiesReachTheServerAndShutdownClosesTheSession() {
    try (HoldfastClient observer = Holdfast.builder().endpoint(SERVER.url()).namespace("billing").build()) {
      runner.withPropertyValues("holdfast.namespace=billing", "holdfast.ttl=2m", "holdfast.metadata=app",
          "holdfast.shedlock.prefix=jobs", "holdfast.lock-registry.prefix=keys").run(context -> {
            context.getBean(HoldfastLockRegistry.class).obtain("a").lock();
            SimpleLock job = context.getBean(LockProvider.class)
                .lock(new LockConfiguration(Instant.now(), "b", Duration.ofHours(1), Duration.ZERO)).orElseThrow();
            assertThat(observer.listLocks("").map(LockInfo::name)).contains("keys/a", "jobs/b");
            assertThat(observer.listSessions().map(s -> s.metadata() + " " + s.ttl())).containsExactly("app PT2M");
            job.unlock();
            context.getBean(HoldfastLockRegistry.class).obtain("a").unlock();
          });
      assertThat(observer.listSessions()).isEmpty();
    }
  }

  @Test
  void propertiesAreDescribedForIdes() {
    assertThat(HoldfastProperties.class.getClassLoader().resources("META-INF/spring-configuration-metadata.json"))
        .anySatisfy(url -> assertThat(new UrlResource(url).getContentAsString(UTF_8)).contains("holdfast.endpoints"));
  }

  static class LazyJob {
    @SchedulerLock(name = "lazy")
    public CompletableFuture<Void> run() {
      return new CompletableFuture<>();
    }
  }

  static class AsyncJob {
    @Async
    @SchedulerLock(name = "async")
    public CompletableFuture<Void> run() {
      return CompletableFuture.completedFuture(null);
    }
  }

  /** HF-11.36. */
  @Test
  void jobWhoseWorkOutlivesItsLockIsRefused() {
    runner.withBean(LazyJob.class).run(context -> assertThat(context).getFailure().hasMessageContaining("LazyJob.run"));
    runner.withBean(AsyncJob.class).run(context -> assertThat(context).hasNotFailed());
  }

  /** Records whether the application still led when Spring stopped its executor. */
  static final class LeaderTasks implements Executor, AutoCloseable {
    private Handle leadership;
    private boolean ledUntilClosed;

    @Override
    public void execute(Runnable task) {
      task.run();
    }

    @Override
    public void close() {
      ledUntilClosed = leadership.isHeld();
    }
  }

  @Test
  void electionResignsAfterExecutorsStop() {
    LeaderTasks tasks = new LeaderTasks();
    try (HoldfastClient client = Holdfast.connect(SERVER.url())) {
      runner.withBean(LeaderTasks.class, () -> tasks).withBean(Election.class, () -> client.election("leader"))
          .run(context -> tasks.leadership = context.getBean(Election.class).campaign("app"));
      assertThat(tasks.ledUntilClosed).isTrue();
      assertThat(client.election("leader").leader()).isEmpty();
    }
  }

  @Test
  void customizerOverridesProperties() {
    runner.withPropertyValues("holdfast.metadata=property")
        .withBean(HoldfastClientCustomizer.class, () -> builder -> builder.metadata("customizer")).run(context -> {
          HoldfastClient client = context.getBean(HoldfastClient.class);
          client.sessionId();
          assertThat(client.listSessions().map(s -> s.metadata())).containsExactly("customizer");
        });
  }

  @Test
  void applicationBeansTakePrecedence() {
    runner.withBean("custom", HoldfastClient.class, () -> Holdfast.connect(SERVER.url()))
        .withBean(LockProvider.class, () -> configuration -> Optional.empty())
        .withBean(DefaultLockRegistry.class, DefaultLockRegistry::new)
        .run(context -> assertThat(context).hasSingleBean(HoldfastClient.class)
            .hasSingleBean(LockProvider.class).hasSingleBean(LockRegistry.class));
  }

  @Test
  void integrationsAreOptional() {
    runner.withClassLoader(new FilteredClassLoader(HoldfastLockProvider.class, HoldfastLockRegistry.class))
        .run(context -> assertThat(context).hasSingleBean(HoldfastClient.class)
            .doesNotHaveBean(LockProvider.class).doesNotHaveBean(LockRegistry.class));
  }

  @Test
  void canBeDisabled() {
    runner.withPropertyValues("holdfast.enabled=false")
        .run(context -> assertThat(context).doesNotHaveBean(HoldfastClient.class).doesNotHaveBean(LockProvider.class));
  }

  @Test
  void spansGoToTheApplicationsOpenTelemetry() {
    OpenTelemetryExtension telemetry = OpenTelemetryExtension.create();
    runner.withBean(OpenTelemetry.class, telemetry::getOpenTelemetry).run(context -> {
      context.getBean(HoldfastClient.class).lock("traced").acquire().close();
      assertThat(telemetry.getSpans()).isNotEmpty();
    });
  }

  @Test
  void startsWithoutAServerAndDoesNotPrintTheToken() {
    runner.withPropertyValues("holdfast.endpoints=http://127.0.0.1:1", "holdfast.auth-token=hidden")
        .run(context -> assertThat(context.getBean(HoldfastProperties.class).toString()).doesNotContain("hidden"));
  }

  @Test
  void invalidCredentialsFailAtStartup() {
    assertFails("holdfast.auth-token-file", "holdfast.auth-token=a", "holdfast.auth-token-file=b");
    assertFails("missing.token", "holdfast.auth-token-file=missing.token");
    assertFails("missing.pem", "holdfast.endpoints=https://127.0.0.1:1", "holdfast.tls.ca=missing.pem");
  }

  private void assertFails(String message, String... properties) {
    runner.withPropertyValues(properties)
        .run(context -> assertThat(context).getFailure().hasMessageContaining(message));
  }
}
