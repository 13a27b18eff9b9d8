package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.Locale;

/**
 * A node's address.
 *
 * @param secure whether to use TLS
 * @param host a DNS name or IP address, with IPv6 addresses in brackets
 * @param port the TCP port
 */
public record Endpoint(boolean secure, String host, int port) {
  /** Parses {@code host:port} or a URL without a path. */
  public static Endpoint parse(String text) {
    String full = text.strip();
    if (!full.contains("://")) {
      full = "http://" + full;
    }
    try {
      URI url = new URI(full);
      String scheme = url.getScheme() == null ? "" : url.getScheme().toLowerCase(Locale.ROOT);
      boolean secure = scheme.equals("https");
      boolean plain = url.getQuery() == null && url.getFragment() == null && url.getUserInfo() == null
          && (url.getPath().isEmpty() || url.getPath().equals("/"));
      if ((secure || scheme.equals("http")) && plain && url.getHost() != null && url.getPort() != 0
          && url.getPort() < 65536) {
        int port = url.getPort() > 0 ? url.getPort() : secure ? 443 : 80;
        return new Endpoint(secure, url.getHost(), port);
      }
    } catch (URISyntaxException e) {
      throw invalid(text, e);
    }
    throw invalid(text, null);
  }

  private static RuntimeException invalid(String text, Exception cause) {
    return Reason.INVALID_ARGUMENT.exception(new Details()
        .message("endpoints: \"" + text + "\" is not a base URL").field("endpoints", "")
        .hint("use a URL such as \"http://127.0.0.1:7480\"").cause(cause));
  }

  /** Reports whether the host is this machine. Other names are not resolved, because DNS is not trusted. */
  boolean loopback() {
    return host.matches("(?i)localhost|127(\\.\\d+){3}|\\[::1]");
  }

  /** Returns the gRPC target URI. The host is part of the URI's path, so it must be escaped. */
  public String target() {
    return "dns:///" + host.replace("%", "%25").replace("[", "%5B").replace("]", "%5D") + ":" + port;
  }

  @Override
  public String toString() {
    return (secure ? "https://" : "http://") + host + ":" + port;
  }
}
