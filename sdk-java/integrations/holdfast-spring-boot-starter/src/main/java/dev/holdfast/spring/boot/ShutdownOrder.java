package dev.holdfast.spring.boot;

import dev.holdfast.HoldfastClient;
import java.util.List;
import java.util.concurrent.Executor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.scheduling.TaskScheduler;

/**
 * Makes Spring destroy every executor and scheduler before any client, so that a task keeps its locks while its
 * executor waits for it. Spring destroys a bean's dependents first, and publishes this event before it destroys any.
 */
final class ShutdownOrder implements ApplicationListener<ContextClosedEvent> {
  private final ConfigurableListableBeanFactory beans;

  ShutdownOrder(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public void onApplicationEvent(ContextClosedEvent event) {
    for (String client : singletons(HoldfastClient.class)) {
      for (Class<?> type : List.of(Executor.class, TaskScheduler.class)) {
        singletons(type).forEach(executor -> beans.registerDependentBean(client, executor));
      }
    }
  }

  private List<String> singletons(Class<?> type) {
    return List.of(beans.getBeanNamesForType(type, false, false));
  }

  @Override
  public boolean supportsAsyncExecution() {
    return false;
  }
}
