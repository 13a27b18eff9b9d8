package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Timers;
import io.grpc.ChannelCredentials;
import io.grpc.Metadata;
import io.grpc.TlsChannelCredentials;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/** A client's token and TLS settings, from its options or the environment (HF-11.14, HF-11.15). Thread-safe. */
public final class Credentials {
  private static final long MAX_TOKEN_WAIT = 5_000_000_000L;
  private static final String ENV_TOKEN = "HOLDFAST_AUTH_TOKEN";
  private static final String ENV_TOKEN_FILE = "HOLDFAST_AUTH_TOKEN_FILE";
  private static final Pattern TOKEN = Pattern.compile("[ \\t\\r\\n]*([!-~]{1,16384})[ \\t\\r\\n]*");
  private static final Metadata.Key<String> AUTHORIZATION =
      Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER);
  private static final Metadata.Key<String> MIN_EPOCH =
      Metadata.Key.of("holdfast-min-epoch", Metadata.ASCII_STRING_MARSHALLER);

  /** Returns a value without waiting. With {@code reload}, files are read again. */
  private interface Source<T> {
    T get(boolean reload);
  }

  /** Like the token, its epoch goes with every request (HF-11.21). */
  public final Incarnation incarnation = new Incarnation();
  private final Config config;
  private final Timers timers;
  private final CallbackToken callback; // null without a provider
  private final Source<String> token; // null if none is sent
  private final Source<ChannelCredentials> tls;
  private final boolean requireTls;

  Credentials(Config config, Timers timers) {
    this.config = config;
    this.timers = timers;
    callback = config.authTokenProvider == null ? null
        : new CallbackToken(config.authTokenProvider, config.platform, timers);
    token = loadToken();
    WatchedFiles<ChannelCredentials> files = loadTlsFiles();
    tls = files == null ? fixedTls() : files::get;
    requireTls = config.tls || files != null;
  }

  /** Creates the same credentials with the incarnation of another cluster. */
  Credentials(Credentials shared, String clusterId) {
    config = shared.config;
    timers = shared.timers;
    callback = shared.callback;
    token = shared.token;
    tls = shared.tls;
    requireTls = shared.requireTls;
    incarnation.pin(clusterId);
  }

  boolean hasToken() {
    return token != null;
  }

  private Source<String> loadToken() {
    if (callback != null) {
      return reload -> callback.token;
    }
    boolean fromEnv = config.authToken == null && config.authTokenFile == null;
    String value = fromEnv ? config.env.getOrDefault(ENV_TOKEN, "") : config.authToken;
    Path file = fromEnv ? envPath(config, ENV_TOKEN_FILE) : config.authTokenFile;
    if (file != null) {
      String option = fromEnv ? ENV_TOKEN_FILE : "auth token file";
      if (fromEnv && !value.isEmpty()) {
        throw invalid(option, "cannot be combined with " + ENV_TOKEN);
      }
      return new WatchedFiles<>(config.platform, option, text -> parseToken(option, text[0]), file)::get;
    }
    if (value.isEmpty()) {
      return null;
    }
    String parsed = parseToken(fromEnv ? ENV_TOKEN : "auth token", value);
    return reload -> parsed;
  }

  /** Returns the files that the options or else the environment name, or null. */
  static Config.TlsFiles tlsFiles(Config config) {
    Config.TlsFiles files = config.tlsFiles;
    boolean localPlaintext = config.endpoints.stream().map(Endpoint::parse).allMatch(e -> !e.secure() && e.loopback());
    if (files == null && !config.tls && !localPlaintext) {
      files = new Config.TlsFiles(
          envPath(config, "HOLDFAST_CACERT"), envPath(config, "HOLDFAST_CERT"), envPath(config, "HOLDFAST_KEY"));
    }
    return files;
  }

  private WatchedFiles<ChannelCredentials> loadTlsFiles() {
    Config.TlsFiles files = tlsFiles(config);
    if (files == null || files.ca() == null && files.cert() == null && files.key() == null) {
      return null;
    }
    if (config.tls) {
      throw invalid("tls", "files cannot be combined with trust or key managers");
    }
    if (files.cert() == null && files.key() != null) {
      throw invalid("tls", "a private key requires a client certificate");
    }
    return new WatchedFiles<>(config.platform, "tls",
        pem -> Pem.credentials(pem[0], pem[1], pem[2] == null ? pem[1] : pem[2]),
        files.ca(), files.cert(), files.key());
  }

  private Source<ChannelCredentials> fixedTls() {
    TlsChannelCredentials.Builder builder = TlsChannelCredentials.newBuilder();
    if (!config.trust.isEmpty()) {
      builder.trustManager(config.trust.toArray(new TrustManager[0]));
    }
    if (!config.keys.isEmpty()) {
      builder.keyManager(config.keys.toArray(new KeyManager[0]));
    }
    ChannelCredentials built = builder.build();
    return reload -> built;
  }

  private static Path envPath(Config config, String name) {
    String path = config.env.getOrDefault(name, "");
    return path.isEmpty() ? null : Path.of(path);
  }

  /** Trims surrounding white space, and checks that the rest can be sent in a header. */
  static String parseToken(String option, String text) {
    Matcher matcher = TOKEN.matcher(text);
    if (!matcher.matches()) {
      throw invalid(option,
          "a token must be 1 to 16384 printable ASCII characters, without spaces or a \"Bearer\" prefix");
    }
    return matcher.group(1);
  }

  static HoldfastException invalid(String option, String message) {
    return Reason.INVALID_ARGUMENT.exception(new Details().message(option + ": " + message).field(option, ""));
  }

  /** Throws INVALID_ARGUMENT for a plaintext endpoint that must not be used. */
  void check(Endpoint endpoint) {
    if (endpoint.secure()) {
      return;
    }
    Details details = new Details().field("endpoints", "must start with https://");
    if (requireTls) {
      throw Reason.INVALID_ARGUMENT.exception(
          details.message("endpoints: \"" + endpoint + "\" would connect in plaintext, but TLS options are set"));
    }
    if (token != null && !config.insecureAuth && !endpoint.loopback()) {
      throw Reason.INVALID_ARGUMENT.exception(
          details.message("endpoints: \"" + endpoint + "\" would receive the auth token in plaintext")
              .hint("use https://, or set insecureAuth if the network encrypts the traffic"));
    }
  }

  /** Returns the cached token, or an empty string. */
  String token(boolean reload) {
    return token == null ? "" : token.get(reload);
  }

  /** Returns the TLS settings. The object changes only when the files do. */
  ChannelCredentials tls(boolean reload) {
    return tls.get(reload);
  }

  /** Returns the request headers, with the cached token. */
  Metadata headers() {
    Metadata headers = new Metadata();
    String value = token(false);
    if (!value.isEmpty()) {
      headers.put(AUTHORIZATION, "Bearer " + value);
    }
    long epoch = incarnation.epoch();
    if (epoch > 0) {
      headers.put(MIN_EPOCH, Long.toString(epoch));
    }
    return headers;
  }

  /**
   * Waits for the provider if the cached token is expired or equals {@code rejected}, which may be null. The result is
   * null on success. The timeout is in nanoseconds, or 0 for the maximum.
   */
  CompletableFuture<Failure> ready(long timeout, String rejected) {
    CompletableFuture<?> pending = callback == null ? null : callback.refresh(rejected);
    if (pending == null) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Failure> ready = pending.handle((fetched, e) -> e == null ? null : Failure.of(
        Reason.UNAUTHENTICATED.exception(
            new Details().message("the token callback failed: " + e.getCause()).cause(e.getCause()))));
    Cancellable timer = timers.schedule(timeout > 0 ? Math.min(timeout, MAX_TOKEN_WAIT) : MAX_TOKEN_WAIT,
        () -> ready.complete(Failure.of(Reason.UNAUTHENTICATED, "the token callback has not returned")));
    ready.thenRun(timer::cancel);
    return ready;
  }

  void close() {
    if (callback != null) {
      callback.close();
    }
  }
}
