package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.internal.common.Config;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Decides which endpoints of another cluster a client may use (HF-11.32). Immutable. */
final class RedirectPolicy {
  private static final Pattern HOST =
      Pattern.compile("((?:\\*\\.)?[a-z0-9_-]+(?:\\.[a-z0-9_-]+)*|\\[[0-9a-f:]+])(?::([1-9][0-9]{0,4}))?");

  /** A host or {@code *.domain}, and a port or 0 for any. */
  private record TrustedHost(String name, int port) {
    static TrustedHost parse(String entry) {
      Matcher matcher = HOST.matcher(entry.toLowerCase(Locale.ROOT));
      if (!matcher.matches()) {
        throw Credentials.invalid("trusted hosts", "\"" + entry + "\" is not of the form HOST, HOST:PORT or *.DOMAIN");
      }
      return new TrustedHost(matcher.group(1), matcher.group(2) == null ? 0 : Integer.parseInt(matcher.group(2)));
    }

    boolean matches(Endpoint endpoint) {
      String host = endpoint.host();
      return (port == 0 || port == endpoint.port())
          && (name.startsWith("*") ? host.endsWith(name.substring(1)) : host.equals(name));
    }
  }

  private final List<TrustedHost> trusted;
  private final List<String> configuredHosts;
  private final boolean anonymous;
  private final boolean ownCa;
  private final boolean protectToken;

  /** Throws INVALID_ARGUMENT for a malformed trusted host. */
  RedirectPolicy(Config config, boolean hasToken) {
    Stream<String> fromEnv =
        Stream.of(config.env.getOrDefault("HOLDFAST_TRUSTED_HOSTS", "").split("[\\s,]+")).filter(e -> !e.isEmpty());
    trusted = (config.trustedHosts.isEmpty() ? fromEnv : config.trustedHosts.stream()).map(TrustedHost::parse).toList();
    configuredHosts = config.endpoints.stream().map(e -> Endpoint.parse(e).host()).toList();
    Config.TlsFiles files = Credentials.tlsFiles(config);
    anonymous = !hasToken && config.keys.isEmpty() && (files == null || files.cert() == null);
    ownCa = files != null && files.ca() != null; // a trust manager may accept the system's roots, or anything
    protectToken = hasToken && !config.insecureAuth;
  }

  /** Returns why a URL must not be used, or null. {@code fromTls} is true if the cluster that named it uses TLS. */
  String refusal(String target, boolean fromTls) {
    Endpoint endpoint;
    try {
      endpoint = Endpoint.parse(target.contains("://") ? target : "");
    } catch (HoldfastException e) {
      return "\"" + target + "\" is not a base URL";
    }
    if (fromTls && !endpoint.secure()) {
      return target + " does not use TLS";
    }
    if (protectToken && !endpoint.secure() && !endpoint.loopback()) {
      return target + " would receive the auth token in plaintext";
    }
    return trusts(endpoint) ? null : target + " is not a trusted host";
  }

  private boolean trusts(Endpoint endpoint) {
    if (!trusted.isEmpty()) {
      return trusted.stream().anyMatch(host -> host.matches(endpoint));
    }
    return anonymous || ownCa && endpoint.secure()
        || configuredHosts.contains(endpoint.host());
  }
}
