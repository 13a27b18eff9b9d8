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

/** The options of a client. The builder fills it in; what the client gets is a copy. */
public final class Config {
  /** Below it a fail-over may end the session. */
  static final Duration TTL_SURVIVES = Duration.ofSeconds(5);

  private static final Duration CALL_TIMEOUT = Duration.ofSeconds(10);
  /** As far as calls are concerned; sums of longer times may overflow. */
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
  /** Null for threads of the client's own. */
  public Executor executor;
  /** An OpenTelemetry; null for the global one. The type is not named: its API may not be there. */
  public Object openTelemetry;

  Clock clock = new SystemClock();
  /** A stream that is silent for longer is taken for dead; the server speaks every 10 s. */
  long streamSilence = 20_000_000_000L;

  /** Nothing is given yet. */
  public Config() {}

  /**
   * A copy that nobody changes any more.
   *
   * @return the copy
   */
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
