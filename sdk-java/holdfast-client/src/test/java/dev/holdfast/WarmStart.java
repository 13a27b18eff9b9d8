package dev.holdfast;

import java.lang.reflect.Method;

/**
 * Runs the main method of the class {@code args[1]} after one call to the server {@code args[0]}. On a busy machine, a
 * new JVM can take longer to load gRPC than the default call timeout, which the documented programs use.
 */
final class WarmStart {
  private WarmStart() {}

  static void main(String[] args) throws ReflectiveOperationException {
    try (HoldfastClient client = TestServer.realTime(args[0]).build()) {
      client.sessionId();
    }
    Method main = Class.forName(args[1]).getDeclaredMethod("main", String[].class);
    main.setAccessible(true);
    main.invoke(null, (Object) new String[0]);
  }
}
