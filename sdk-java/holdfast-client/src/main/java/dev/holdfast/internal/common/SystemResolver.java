package dev.holdfast.internal.common;

import java.io.IOException;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/**
 * Resolves names as the JVM does, but without its cache after the first lookup (HF-11.39). Thread-safe.
 *
 * <p>The JVM caches an answer for 30 s, which is the default session TTL, and only a JVM-wide setting changes that. Its
 * cache is case-sensitive, whereas DNS is not (RFC 4343). Repeated lookups therefore ask for {@code Locks.test},
 * {@code lOcks.test}, {@code LOcks.test} and so on, and still use the system's resolver and search domains. Hosts files
 * are read directly, because the JDK and musl match them case-sensitively.
 */
final class SystemResolver implements Resolver {
  private static final int MAX_VARIED_LETTERS = 10;
  /** A spelling is not used again before the JVM has forgotten it. */
  private static final long MIN_CYCLE_SECONDS = 45;
  private static final Pattern IP_ADDRESS = Pattern.compile("\\d{1,3}(\\.\\d{1,3}){3}|\\p{XDigit}*:[\\p{XDigit}:.]+");

  private final Resolver jvm;
  private final Path hostsFile;
  private final Clock clock;
  private final Set<String> asked = ConcurrentHashMap.newKeySet();
  private final Set<String> uncached = ConcurrentHashMap.newKeySet(); // names that have resolved without the cache

  SystemResolver() {
    this(host -> List.of(InetAddress.getAllByName(host)),
        Path.of(System.getProperty("jdk.net.hosts.file", "/etc/hosts")), Platform.SYSTEM::nanoTime);
  }

  SystemResolver(Resolver jvm, Path hostsFile, Clock clock) {
    this.jvm = jvm;
    this.hostsFile = hostsFile;
    this.clock = clock;
  }

  @Override
  public List<InetAddress> resolve(String host) throws IOException {
    if (asked.add(host) || host.startsWith("[")) {
      return jvm.resolve(host);
    }
    try {
      List<InetAddress> listed = inHostsFile(host);
      List<InetAddress> found = listed.isEmpty() ? jvm.resolve(respell(host)) : listed;
      uncached.add(host);
      return found;
    } catch (UnknownHostException e) {
      if (uncached.contains(host)) {
        throw e; // a cached answer could be older than the last one
      }
      return jvm.resolve(host); // the application may have installed a case-sensitive resolver
    }
  }

  /** Capitalizes some letters. All clients in the JVM use the same spelling at a time, and so share a lookup. */
  private String respell(String host) {
    int letters = (int) Math.min(MAX_VARIED_LETTERS, host.chars().filter(Character::isLetter).count());
    int spellings = Math.max(1, (1 << letters) - 1); // except the application's own, in lower case
    long secondsEach = (MIN_CYCLE_SECONDS + spellings - 1) / spellings;
    int capitals = 1 + Math.floorMod(TimeUnit.NANOSECONDS.toSeconds(clock.now()) / secondsEach, spellings);
    StringBuilder spelling = new StringBuilder();
    for (char c : host.toCharArray()) {
      spelling.append((capitals & 1) == 1 ? Character.toUpperCase(c) : c);
      capitals >>= Character.isLetter(c) ? 1 : 0;
    }
    return spelling.toString();
  }

  private List<InetAddress> inHostsFile(String host) throws IOException {
    List<InetAddress> found = new ArrayList<>();
    if (Files.isReadable(hostsFile)) {
      for (String line : Files.readAllLines(hostsFile, StandardCharsets.ISO_8859_1)) {
        List<String> fields = List.of(line.split("#", 2)[0].strip().split("\\s+"));
        if (fields.stream().skip(1).anyMatch(host::equalsIgnoreCase) && IP_ADDRESS.matcher(fields.get(0)).matches()) {
          found.add(InetAddress.getByName(fields.get(0)));
        }
      }
    }
    boolean preferIpv6 = Boolean.getBoolean("java.net.preferIPv6Addresses");
    found.sort(Comparator.comparing(address -> address instanceof Inet4Address == preferIpv6));
    return found;
  }
}
