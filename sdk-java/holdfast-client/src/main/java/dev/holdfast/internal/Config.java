package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Executor;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/** Client options. The builder fills in one instance, and each client receives a copy. */
public final class Config {
  /** A session with a shorter TTL may expire during a leader failover. */
  static final Duration TTL_SURVIVES = Duration.ofSeconds(5);

  private static final Duration CALL_TIMEOUT = Duration.ofSeconds(10);
  /** Effectively infinite, but small enough that deadline arithmetic cannot overflow. */
  private static final Duration FOR_EVER = Duration.ofDays(365);

  public List<String> endpoints = new ArrayList<>();
  public String namespace = "";
  public Duration ttl = Duration.ofSeconds(30);
  public String metadata = "";
  public Duration callTimeout = CALL_TIMEOUT;
  public Duration safetyMargin = Duration.ZERO;
  public boolean followLeader = true;
  public List<TrustManager> trust = List.of();
  public List<KeyManager> keys = List.of();
  /** Whether a TLS option was set, even to an empty list. */
  public boolean tls;
  /** Null selects the client's own thread pool. */
  public Executor executor;
  /** An OpenTelemetry instance, or null for the global one. Declared as Object because the dependency is optional. */
  public Object openTelemetry;

  Clock clock = new SystemClock();
  /** Nanoseconds of silence after which a stream is considered dead. The server sends a message every 10 s. */
  long streamSilence = 20_000_000_000L;

  /** Creates the default configuration. */
  public Config() {}

  /** Returns a copy with a normalized call timeout. */
  public Config copy() {
    Config c = new Config();
    c.endpoints = List.copyOf(endpoints);
    c.namespace = namespace;
    c.ttl = ttl;
    c.metadata = metadata;
    c.callTimeout = callTimeout.isZero() ? CALL_TIMEOUT : Collections.min(List.of(callTimeout, FOR_EVER));
    c.safetyMargin = safetyMargin;
    c.followLeader = followLeader;
    c.trust = trust;
    c.keys = keys;
    c.tls = tls;
    c.executor = executor;
    c.openTelemetry = openTelemetry;
    c.clock = clock;
    c.streamSilence = streamSilence;
    return c;
  }

  void check() {
    if (endpoints.isEmpty()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details().message("endpoints: none given")
          .field("endpoints", "").hint("endpoint(\"http://127.0.0.1:7480\")"));
    }
    for (String endpoint : endpoints) {
      if (tls && !Endpoint.parse(endpoint).secure()) {
        throw Reason.INVALID_ARGUMENT.exception(new Details()
            .message("endpoints: \"" + endpoint + "\" would connect in plaintext, but TLS options are set")
            .field("endpoints", "must start with https://"));
      }
    }
    if (ttl.isNegative() || ttl.isZero()) {
      throw Reason.INVALID_TTL.exception(
          new Details().message("ttl: " + ttl + " is not positive").field("ttl", "at least 1s"));
    }
    if (callTimeout.isNegative()) {
      throw Reason.INVALID_ARGUMENT.exception(
          new Details().message("call timeout: " + callTimeout).field("call timeout", "at least 0"));
    }
    boolean half = safetyMargin.multipliedBy(2).compareTo(ttl) >= 0 && !safetyMargin.isZero();
    if (safetyMargin.isNegative() || half) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("safety margin: " + safetyMargin + " with a ttl of " + ttl)
          .field("safety margin", "at least 0 and below half of the ttl"));
    }
  }
}
