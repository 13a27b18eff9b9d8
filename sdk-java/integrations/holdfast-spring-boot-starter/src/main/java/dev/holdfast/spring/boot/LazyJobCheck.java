package dev.holdfast.spring.boot;

import dev.holdfast.shedlock.HoldfastLockProvider;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.util.Iterator;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.stream.BaseStream;
import java.util.stream.Stream;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Refuses at startup a {@code @SchedulerLock} method with a lazy or asynchronous result (HF-11.36). ShedLock unlocks
 * when the method returns, and never shows the result to its provider.
 */
final class LazyJobCheck implements SmartInitializingSingleton {
  private static final String SCHEDULER_LOCK = "net.javacrumbs.shedlock.spring.annotation.SchedulerLock";

  private final ConfigurableListableBeanFactory beans;

  LazyJobCheck(ConfigurableListableBeanFactory beans) {
    this.beans = beans;
  }

  @Override
  public void afterSingletonsInstantiated() {
    if (beans.getBeanNamesForType(HoldfastLockProvider.class).length == 0) {
      return;
    }
    for (String name : beans.getBeanDefinitionNames()) {
      Class<?> type = beans.containsSingleton(name) ? AutoProxyUtils.determineTargetClass(beans, name) : null;
      if (type != null && AnnotationUtils.isCandidateClass(type, SCHEDULER_LOCK)) {
        ReflectionUtils.doWithMethods(ClassUtils.getUserClass(type), method -> check(type, method));
      }
    }
  }

  private static void check(Class<?> bean, Method method) {
    if (has(method, SCHEDULER_LOCK) && outlivesCall(bean, method)) {
      throw new IllegalStateException(ClassUtils.getQualifiedMethodName(method) + " has @SchedulerLock and returns a "
          + method.getReturnType().getSimpleName() + ", whose work would run without the lock (hint: wait for the "
          + "result inside the method)");
    }
  }

  private static boolean outlivesCall(Class<?> bean, Method method) {
    Class<?> result = method.getReturnType();
    if (Stream.of(Future.class, CompletionStage.class).anyMatch(type -> type.isAssignableFrom(result))) {
      // An @Async method does its work on the executor, and returns a completed future.
      return !has(method, Async.class.getName()) && !has(bean, Async.class.getName());
    }
    return Stream.of(BaseStream.class, Iterator.class, Flow.Publisher.class).anyMatch(t -> t.isAssignableFrom(result))
        || ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null;
  }

  private static boolean has(AnnotatedElement element, String annotation) {
    return MergedAnnotations.from(element, MergedAnnotations.SearchStrategy.TYPE_HIERARCHY).isPresent(annotation);
  }
}
