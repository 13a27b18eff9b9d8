package dev.holdfast.spring.boot;

import dev.holdfast.Election;
import dev.holdfast.HoldfastClient;
import java.util.List;
import java.util.concurrent.Executor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.scheduling.TaskScheduler;

/**
 * Makes Spring destroy executors and schedulers, then elections, then clients, so that a task keeps its locks and its
 * leadership while its executor waits for it. Spring destroys a bean's dependents first, and publishes this event
 * before it destroys any.
 */
final class ShutdownOrder implements ApplicationListener<ContextClosedEvent> {
  private final ConfigurableListableBeanFactory beans;

  ShutdownOrder(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public void onApplicationEvent(ContextClosedEvent event) {
    for (Class<?> executor : List.of(Executor.class, TaskScheduler.class)) {
      destroyInOrder(executor, Election.class);
      destroyInOrder(executor, HoldfastClient.class);
    }
    destroyInOrder(Election.class, HoldfastClient.class);
  }

  private void destroyInOrder(Class<?> first, Class<?> second) {
    for (String later : singletons(second)) {
      singletons(first).forEach(earlier -> beans.registerDependentBean(later, earlier));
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
