package dev.holdfast.spring.boot;

import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.shedlock.HoldfastLockProvider;
import dev.holdfast.spring.integration.HoldfastLockRegistry;
import io.opentelemetry.api.OpenTelemetry;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.annotation.Order;
import org.springframework.integration.support.locks.LockRegistry;

/**
 * Configures a client and, if their modules are on the class path, a ShedLock provider and a lock registry. A bean that
 * the application defines takes precedence. The client connects on first use. It is closed with the context, after
 * the executors and schedulers. Requires Spring Boot 3.5 or later.
 */
@AutoConfiguration
@ConditionalOnProperty(name = "holdfast.enabled", matchIfMissing = true)
@EnableConfigurationProperties(HoldfastProperties.class)
public final class HoldfastAutoConfiguration {
  HoldfastAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  HoldfastClient holdfastClient(HoldfastProperties properties, ObjectProvider<HoldfastClientCustomizer> customizers) {
    Holdfast.Builder builder = Holdfast.builder();
    properties.applyTo(builder);
    customizers.orderedStream().forEach(customizer -> customizer.customize(builder));
    return builder.build();
  }

  @Bean
  ShutdownOrder holdfastShutdownOrder(ConfigurableListableBeanFactory beans) {
    return new ShutdownOrder(beans);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HoldfastLockProvider.class)
  static class ShedLockConfiguration {
    @Bean
    @ConditionalOnMissingBean(LockProvider.class)
    HoldfastLockProvider holdfastLockProvider(HoldfastClient client, HoldfastProperties properties) {
      return new HoldfastLockProvider(client, properties.shedlock().prefix());
    }

    @Bean
    LazyJobCheck holdfastLazyJobCheck(ConfigurableListableBeanFactory beans) {
      return new LazyJobCheck(beans);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(HoldfastLockRegistry.class)
  static class LockRegistryConfiguration {
    @Bean
    @ConditionalOnMissingBean(LockRegistry.class)
    HoldfastLockRegistry holdfastLockRegistry(HoldfastClient client, HoldfastProperties properties) {
      return new HoldfastLockRegistry(client, properties.lockRegistry().prefix());
    }
  }

  /** The client defaults to the global OpenTelemetry instance, which is not necessarily the application's bean. */
  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(OpenTelemetry.class)
  static class TelemetryConfiguration {
    @Bean
    @Order(0)
    HoldfastClientCustomizer holdfastTelemetryCustomizer(ObjectProvider<OpenTelemetry> openTelemetry) {
      return builder -> openTelemetry.ifUnique(builder::openTelemetry);
    }
  }
}
