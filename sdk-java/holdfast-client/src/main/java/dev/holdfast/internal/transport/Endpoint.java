package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.net.URI;
import java.net.URISyntaxException;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A node's address (HF-11.34).
 *
 * @param secure whether to use TLS
 * @param host a DNS name or IP address in lower case, with IPv6 addresses in brackets
 * @param port the TCP port
 * @param prefix the path that precedes the path of every call, such as {@code /locks}, or an empty string
 */
public record Endpoint(boolean secure, String host, int port, String prefix) {
  private static final Pattern SYNTAX = Pattern.compile("(?i)(?:(?<scheme>https?)://)?"
      + "(?<host>[\\w-]++(?:\\.[\\w-]++)*+\\.?|\\[[0-9a-f:.]++])(?::(?<port>\\d{1,5}))?"
      + "(?<prefix>(?:/(?!\\.\\.?(?:/|$))[\\w.~-]++)*+)/*+");
  private static final Pattern IP_ADDRESS = Pattern.compile("[\\d.]+|\\[.*");
  private static final Pattern LOOPBACK =
      Pattern.compile("localhost|127(\\.(25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)){3}|\\[::1]");

  /** Parses {@code [http[s]://]HOST[:PORT][/PREFIX]}, or throws INVALID_ARGUMENT. */
  public static Endpoint parse(String text) {
    Matcher parts = SYNTAX.matcher(text.strip());
    if (!parts.matches()) {
      throw invalid(text);
    }
    boolean secure = "https".equalsIgnoreCase(parts.group("scheme"));
    int defaultPort = secure ? 443 : 80;
    int port = parts.group("port") == null ? defaultPort : Integer.parseInt(parts.group("port"));
    Endpoint endpoint = new Endpoint(secure, parts.group("host").toLowerCase(Locale.ROOT), port, parts.group("prefix"));
    if (port < 1 || port > 65535 || endpoint.host.startsWith("[") && !endpoint.hasUriHost()) {
      throw invalid(text);
    }
    return endpoint;
  }

  private static RuntimeException invalid(String text) {
    String redacted = text.replaceFirst("(?s)^(\\w+://)?.*@", "$1***@").replaceFirst("(?s)\\?.*", "?***");
    return Reason.INVALID_ARGUMENT.exception(new Details()
        .message("endpoints: \"" + redacted + "\" is not of the form [http[s]://]HOST[:PORT][/PREFIX]")
        .field("endpoints", "").hint("use a URL such as \"http://127.0.0.1:7480\""));
  }

  /**
   * Reports whether {@link URI} accepts the host. It rejects names that container platforms generate: those with an
   * underscore, or whose last label starts with a digit.
   */
  boolean hasUriHost() {
    try {
      return new URI("//" + host).getHost() != null;
    } catch (URISyntaxException e) {
      return false;
    }
  }

  /** Reports whether the host is an IP address, which always resolves to itself. */
  boolean isAddress() {
    return IP_ADDRESS.matcher(host).matches();
  }

  /** Reports whether the host is this machine. Other names are not resolved, because DNS is not trusted. */
  boolean loopback() {
    return LOOPBACK.matcher(host).matches();
  }

  @Override
  public String toString() {
    return (secure ? "https://" : "http://") + host + ":" + port + prefix;
  }
}
