package dev.holdfast.internal.common;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** HF-11.39: the JVM's cache does not delay a changed address. */
class SystemResolverTest {
  @TempDir private Path directory;
  private long second;

  private SystemResolver resolver(Resolver jvm) {
    return new SystemResolver(jvm, directory.resolve("hosts"), () -> second * 1_000_000_000);
  }

  private static List<InetAddress> address(long last) throws IOException {
    return List.of(InetAddress.getByName("127.0.0." + last));
  }

  @ParameterizedTest
  @CsvSource({"locks.test, 0", "zk-1.io, 2"})
  void answersAreFresh(String name, int maxAge) throws IOException {
    Map<String, Long> cachedAt = new HashMap<>();
    SystemResolver resolver = resolver(host -> { // the address is the second at which it was looked up
      assertTrue(host.equalsIgnoreCase(name), host);
      return address(cachedAt.merge(host, second, (old, now) -> now - old <= 30 ? old : now));
    });
    for (second = 0; second < 120; second++) {
      long age = second - resolver.resolve(name).get(0).getAddress()[3];
      assertTrue(age <= maxAge, "at " + second + " s, the answer is " + age + " s old");
    }
  }

  @Test
  void hostsFileIsReadAgainAndNoCachedAnswerReplacesIt() throws IOException {
    SystemResolver resolver = resolver(host -> {
      if (!host.equals("locks.test")) {
        throw new UnknownHostException(host);
      }
      return address(1);
    });
    assertEquals(address(1), resolver.resolve("locks.test"));
    assertEquals(address(1), resolver.resolve("locks.test"), "a case-sensitive resolver still works");
    Files.writeString(directory.resolve("hosts"), "# 127.0.0.9 locks.test\n127.0.0.2\tother locks.test # moved\n");
    assertEquals(address(2), resolver.resolve("locks.test"));
    Files.delete(directory.resolve("hosts"));
    assertThrows(UnknownHostException.class, () -> resolver.resolve("locks.test"));
  }
}
