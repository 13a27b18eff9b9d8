package dev.holdfast.internal.common;

import dev.holdfast.AuthToken;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/** Client options. The builder fills in one instance, and each client receives a copy. */
public final class Config {
  /** Nanoseconds for which a release is still awaited after its caller is interrupted (HF-11.9). */
  public static final long RELEASE_GRACE = 5_000_000_000L;
  /** A session with a shorter TTL may expire during a leader failover. */
  public static final Duration MIN_FAILOVER_TTL = Duration.ofSeconds(5);

  private static final Duration DEFAULT_CALL_TIMEOUT = Duration.ofSeconds(10);
  /** Effectively infinite, but small enough that deadline arithmetic cannot overflow. */
  private static final Duration MAX_CALL_TIMEOUT = Duration.ofDays(365);

  /** Paths of PEM files, each of which may be null. */
  public record TlsFiles(Path ca, Path cert, Path key) {}

  public List<String> endpoints = new ArrayList<>();
  public String namespace = "";
  public Duration ttl = Duration.ofSeconds(30);
  public String metadata = ProcessMetadata.describe();
  public Duration callTimeout = DEFAULT_CALL_TIMEOUT;
  public Duration closeTimeout = Duration.ofSeconds(10);
  public Duration safetyMargin = Duration.ZERO;
  public boolean followLeader = true;
  public List<TrustManager> trust = List.of();
  public List<KeyManager> keys = List.of();
  /** Whether a TLS option was set, even to an empty list. */
  public boolean tls;
  public TlsFiles tlsFiles;
  /** At most one of the three token options is non-null. */
  public String authToken;
  public Path authTokenFile;
  public Callable<AuthToken> authTokenProvider;
  public boolean insecureAuth;
  public List<String> trustedHosts = List.of();
  public Map<String, String> env = System.getenv();
  /** Null selects the client's own thread pool. */
  public Executor executor;
  /** An OpenTelemetry instance, or null for the global one. Declared as Object because the dependency is optional. */
  public Object openTelemetry;
  public boolean traceLockNames = true;

  public Clock clock = new SystemClock();
  public Platform platform = Platform.SYSTEM;
  /** Null selects gRPC's connections. */
  public Network network;
  public Resolver resolver = new SystemResolver();

  /** Creates the default configuration. */
  public Config() {}

  /** Returns a copy with a normalized call timeout. */
  public Config copy() {
    Config c = new Config();
    c.endpoints = List.copyOf(endpoints);
    c.namespace = namespace;
    c.ttl = ttl;
    c.metadata = metadata;
    c.callTimeout =
        callTimeout.isZero() ? DEFAULT_CALL_TIMEOUT : Collections.min(List.of(callTimeout, MAX_CALL_TIMEOUT));
    c.closeTimeout = closeTimeout;
    c.safetyMargin = safetyMargin;
    c.followLeader = followLeader;
    c.trust = trust;
    c.keys = keys;
    c.tls = tls;
    c.tlsFiles = tlsFiles;
    c.authToken = authToken;
    c.authTokenFile = authTokenFile;
    c.authTokenProvider = authTokenProvider;
    c.insecureAuth = insecureAuth;
    c.trustedHosts = trustedHosts;
    c.env = env;
    c.executor = executor;
    c.openTelemetry = openTelemetry;
    c.traceLockNames = traceLockNames;
    c.clock = clock;
    c.platform = platform;
    c.network = network;
    c.resolver = resolver;
    return c;
  }

  public void validate() {
    if (endpoints.isEmpty()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details().message("endpoints: at least one is required")
          .field("endpoints", "").hint("endpoint(\"http://127.0.0.1:7480\")"));
    }
    if (ttl.isNegative() || ttl.isZero()) {
      throw Reason.INVALID_TTL.exception(
          new Details().message("ttl: " + ttl + " is not positive").field("ttl", "at least 1s"));
    }
    if (callTimeout.isNegative()) {
      throw Reason.INVALID_ARGUMENT.exception(
          new Details().message("call timeout: " + callTimeout).field("call timeout", "at least 0"));
    }
    boolean tooLarge = safetyMargin.multipliedBy(2).compareTo(ttl) >= 0 && !safetyMargin.isZero();
    if (safetyMargin.isNegative() || tooLarge) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("safety margin: " + safetyMargin + " with a TTL of " + ttl)
          .field("safety margin", "at least 0 and below half of the TTL"));
    }
  }
}
