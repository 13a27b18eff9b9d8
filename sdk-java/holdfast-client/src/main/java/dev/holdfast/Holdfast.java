package dev.holdfast;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.LazyResults;
import dev.holdfast.internal.common.Segments;
import dev.holdfast.internal.transport.GrpcVersions;
import io.opentelemetry.api.OpenTelemetry;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/** Creates clients: {@code Holdfast.builder().endpoint("http://127.0.0.1:7480").build()}. */
public final class Holdfast {
  private Holdfast() {}

  /** {@return a new client builder} */
  public static Builder builder() {
    return new Builder(new Config());
  }

  /**
   * Creates a client with the default options. It connects on first use.
   *
   * @param endpoints base URLs of the nodes
   * @return a client
   */
  public static HoldfastClient connect(String... endpoints) {
    return builder().endpoints(endpoints).build();
  }

  /**
   * Escapes any string, such as a URL or a file path, into one valid segment of a lock name. All SDKs and the CLI give
   * the same result (HF-1.5).
   *
   * @param text any string, including an empty one
   * @return the percent-encoded text, shortened with a SHA-256 hash if it would exceed 200 bytes
   */
  public static String escapeSegment(String text) {
    return Segments.escape(Objects.requireNonNull(text, "text"));
  }

  /**
   * Checks the result of a function that ran under a lock, as the client's own helpers do (HF-11.36). Use it in a
   * helper or an aspect that releases the lock when the function returns.
   *
   * @param result any value, or null
   * @param <T> the result type
   * @return the result
   * @throws dev.holdfast.errors.InvalidArgumentException if it is a stream, an iterator, a reactive publisher, an
   *     incomplete future or another running thread, whose work would run without the lock, or an array, optional or
   *     {@code java.util} collection that contains one
   */
  public static <T> T requireComplete(T result) {
    return LazyResults.requireComplete(result);
  }

  /** Configures and creates clients. Not thread-safe. */
  public static final class Builder {
    private final Config config;

    Builder(Config config) {
      this.config = config;
    }

    /**
     * Adds a node's base URL, such as {@code http://127.0.0.1:7480}. The default scheme is http. The host may be a
     * DNS name with several addresses, which is resolved again after a failure.
     *
     * @param url the base URL
     * @return this builder
     */
    public Builder endpoint(String url) {
      config.endpoints.add(Objects.requireNonNull(url, "url"));
      return this;
    }

    /**
     * Adds several {@linkplain #endpoint endpoints}.
     *
     * @param urls base URLs
     * @return this builder
     */
    public Builder endpoints(String... urls) {
      List.of(urls).forEach(this::endpoint);
      return this;
    }

    /**
     * Sets the namespace. Locks in different namespaces never conflict.
     *
     * @param namespace the namespace (default: {@code default})
     * @return this builder
     */
    public Builder namespace(String namespace) {
      config.namespace = Objects.requireNonNull(namespace, "namespace");
      return this;
    }

    /**
     * Sets the session's time to live. The client renews the session after a third of the TTL (HF-11.1). With a TTL
     * below 5 s, locks may not survive a leader failover.
     *
     * @param ttl 1 s to 24 h (default: 30 s)
     * @return this builder
     */
    public Builder ttl(Duration ttl) {
      config.ttl = Objects.requireNonNull(ttl, "ttl");
      return this;
    }

    /**
     * Sets the text that identifies the client in listings and the console. The default names the program, host and
     * process, as in {@code billing.jar, app-1, pid 42} (HF-11.19).
     *
     * @param metadata at most 4 KiB; an empty string sends none
     * @return this builder
     */
    public Builder metadata(String metadata) {
      config.metadata = Objects.requireNonNull(metadata, "metadata");
      return this;
    }

    /**
     * Sets the timeout, including retries, for calls that do not wait for a lock, such as reads and releases.
     *
     * @param timeout the timeout, or zero for the default of 10 s
     * @return this builder
     */
    public Builder callTimeout(Duration timeout) {
      config.callTimeout = Objects.requireNonNull(timeout, "timeout");
      return this;
    }

    /**
     * Sets how long {@link HoldfastClient#close()}, and a JVM that is exiting, wait for held locks (HF-11.9).
     *
     * @param timeout the timeout; zero does not wait (default: 10 s)
     * @return this builder
     */
    public Builder closeTimeout(Duration timeout) {
      config.closeTimeout = Objects.requireNonNull(timeout, "timeout");
      return this;
    }

    /**
     * Reports locks as lost this much earlier, which leaves time to stop work before the server can grant them to
     * another owner.
     *
     * @param margin less than half of the TTL (default: zero)
     * @return this builder
     */
    public Builder safetyMargin(Duration margin) {
      config.safetyMargin = Objects.requireNonNull(margin, "margin");
      return this;
    }

    /**
     * Sets whether to connect directly to the leader's advertised address. An address that is not a configured
     * endpoint is probed before use. Disable this if all calls must go through a proxy.
     *
     * @param follow whether to enable the option (default: true)
     * @return this builder
     */
    public Builder followLeader(boolean follow) {
      config.followLeader = follow;
      return this;
    }

    /**
     * Sets the CAs used to verify the server. Every endpoint must then start with {@code https://} (HF-11.11).
     *
     * @param managers the trust managers (default: system roots)
     * @return this builder
     */
    public Builder trustManagers(TrustManager... managers) {
      config.trust = List.of(managers);
      config.tls = true;
      return this;
    }

    /**
     * Sets the client certificate. Every endpoint must then start with {@code https://} (HF-11.11).
     *
     * @param managers the key managers (default: none)
     * @return this builder
     */
    public Builder keyManagers(KeyManager... managers) {
      config.keys = List.of(managers);
      config.tls = true;
      return this;
    }

    /**
     * Configures TLS from PEM files, in place of trust and key managers. When the files change, the client reconnects
     * and keeps its locks (HF-11.15). Every endpoint must start with {@code https://}. Without any TLS option, the
     * client uses {@code HOLDFAST_CACERT}, {@code HOLDFAST_CERT} and {@code HOLDFAST_KEY}.
     *
     * @param ca the CA bundle, or null for the system roots
     * @param cert the client certificate, or null for none
     * @param key its unencrypted private key, or null if {@code cert} contains it
     * @return this builder
     */
    public Builder tlsFiles(Path ca, Path cert, Path key) {
      config.tlsFiles = new Config.TlsFiles(ca, cert, key);
      return this;
    }

    /**
     * Authenticates with a fixed token (HF-11.14). The last of the token options applies. Without any, the client uses
     * {@code HOLDFAST_AUTH_TOKEN} or {@code HOLDFAST_AUTH_TOKEN_FILE}.
     *
     * @param token an API token or JWT, or an empty string to send none
     * @return this builder
     */
    public Builder authToken(String token) {
      return tokenSource(Objects.requireNonNull(token, "token"), null, null);
    }

    /**
     * Authenticates with a token file that may be replaced at any time, such as a Kubernetes projected token. If it
     * becomes missing or empty, the last token stays in use.
     *
     * @param file a file that contains the token
     * @return this builder
     */
    public Builder authTokenFile(Path file) {
      return tokenSource(null, Objects.requireNonNull(file, "file"), null);
    }

    /**
     * Authenticates with a token from a callback. The client caches it, and refreshes it in the background after half
     * of its lifetime (1 minute without an expiry). A slow or failing provider delays nothing while the cached token is
     * valid.
     *
     * @param provider runs on its own thread, may block, and is interrupted after 10 s
     * @return this builder
     */
    public Builder authTokenProvider(Callable<AuthToken> provider) {
      return tokenSource(null, null, Objects.requireNonNull(provider, "provider"));
    }

    private Builder tokenSource(String token, Path file, Callable<AuthToken> provider) {
      config.authToken = token;
      config.authTokenFile = file;
      config.authTokenProvider = provider;
      return this;
    }

    /**
     * Allows sending the token to {@code http://} endpoints on other machines. Use it only if something else, such as
     * a service mesh, encrypts the traffic.
     *
     * @param allow whether to enable the option (default: false)
     * @return this builder
     */
    public Builder insecureAuth(boolean allow) {
      config.insecureAuth = allow;
      return this;
    }

    /**
     * Limits where the client follows its namespace to another cluster (HF-11.32). Without entries, a client with a
     * token or certificate trusts the hosts of its endpoints and those that its CA file verifies, and other clients
     * trust any host. A redirect elsewhere, or from HTTPS to HTTP, fails with {@code REDIRECT_REFUSED}.
     *
     * @param hosts each a host or {@code *.domain}, with an optional port (default: {@code HOLDFAST_TRUSTED_HOSTS})
     * @return this builder
     */
    public Builder trustedHosts(String... hosts) {
      config.trustedHosts = List.of(hosts);
      return this;
    }

    /**
     * Sets the executor that completes futures and calls listeners. If it rejects a task or runs it on the
     * submitting thread, the task moves to a new daemon thread so that it cannot delay renewals.
     *
     * @param executor the executor (default: an unbounded pool of daemon threads)
     * @return this builder
     */
    public Builder executor(Executor executor) {
      config.executor = Objects.requireNonNull(executor, "executor");
      return this;
    }

    /**
     * Sets the OpenTelemetry instance that receives spans and metrics.
     *
     * @param openTelemetry the instance (default: the global one, if the OpenTelemetry API is available)
     * @return this builder
     */
    @SuppressWarnings("exports") // only callers of this method need the optional dependency
    public Builder openTelemetry(OpenTelemetry openTelemetry) {
      config.openTelemetry = Objects.requireNonNull(openTelemetry, "openTelemetry");
      return this;
    }

    /**
     * Sets whether the client's spans contain lock names (HF-22.5).
     *
     * @param include false to leave out the {@code holdfast.lock} attribute (default: true)
     * @return this builder
     */
    public Builder traceLockNames(boolean include) {
      config.traceLockNames = include;
      return this;
    }

    /**
     * Creates the client. It connects on first use.
     *
     * @return the client
     * @throws dev.holdfast.errors.InvalidArgumentException if an option or a credential is invalid
     * @throws IllegalStateException if the application's gRPC libraries have mismatched versions
     */
    public HoldfastClient build() {
      GrpcVersions.check();
      return new ClientImpl(config.copy());
    }
  }
}
