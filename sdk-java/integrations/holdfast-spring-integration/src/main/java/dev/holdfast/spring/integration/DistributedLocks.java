package dev.holdfast.spring.integration;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import org.springframework.util.ClassUtils;

/** Adds Spring Integration 7's {@code DistributedLock} interface at run time, because version 6 does not have it. */
final class DistributedLocks {
  private static final String NAME = "org.springframework.integration.support.locks.DistributedLock";
  private static final ClassLoader LOADER = RegistryLock.class.getClassLoader();
  private static final Class<?> TYPE =
      ClassUtils.isPresent(NAME, LOADER) ? ClassUtils.resolveClassName(NAME, LOADER) : null;

  private DistributedLocks() {}

  static RegistryLock adapt(RegistryLock lock) {
    if (TYPE == null) {
      return lock;
    }
    // RegistryLock declares the same methods, and a proxy attributes them to the first interface.
    Class<?>[] interfaces = {RegistryLock.class, TYPE};
    return (RegistryLock) Proxy.newProxyInstance(LOADER, interfaces, (proxy, method, args) -> {
      try {
        return method.getName().equals("equals") ? proxy == args[0] : method.invoke(lock, args);
      } catch (InvocationTargetException e) {
        throw e.getCause();
      }
    });
  }
}
