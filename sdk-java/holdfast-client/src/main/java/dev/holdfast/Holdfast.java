package dev.holdfast;

import dev.holdfast.internal.Client;
import dev.holdfast.internal.Config;
import dev.holdfast.internal.GrpcVersions;
import dev.holdfast.internal.Segments;
import io.opentelemetry.api.OpenTelemetry;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Executor;
import javax.net.ssl.KeyManager;
import javax.net.ssl.TrustManager;

/** Where everything begins: {@code Holdfast.builder().endpoint("http://127.0.0.1:7480").build()}. */
public final class Holdfast {
  private Holdfast() {}

  /**
   * Begins a client.
   *
   * @return a builder
   */
  public static Builder builder() {
    return new Builder();
  }

  /**
   * A client with the defaults.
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

  /** Makes clients. Not for several threads at a time. */
  public static final class Builder {
    private final Config config = new Config();

    private Builder() {}

    /**
     * Names a node: a base URL such as {@code http://127.0.0.1:7480}. A host may be a DNS name with several
     * addresses; it is resolved again after failures. Without a scheme, http is meant.
     *
     * @param url the base URL
     * @return this
     */
    public Builder endpoint(String url) {
      config.endpoints.add(Objects.requireNonNull(url, "url"));
      return this;
    }

    /**
     * Names several nodes.
     *
     * @param urls base URLs
     * @return this
     */
    public Builder endpoints(String... urls) {
      List.of(urls).forEach(this::endpoint);
      return this;
    }

    /**
     * Chooses the namespace.
     *
     * @param namespace {@code default} unless given
     * @return this
     */
    public Builder namespace(String namespace) {
      config.namespace = Objects.requireNonNull(namespace, "namespace");
      return this;
    }

    /**
     * How long the session outlives its last renewal. Renewal is automatic, at a third of it. Below 5 s locks
     * do not survive a fail-over of the server.
     *
     * @param ttl 1 s to 24 h; 30 s unless given
     * @return this
     */
    public Builder ttl(Duration ttl) {
      config.ttl = Objects.requireNonNull(ttl, "ttl");
      return this;
    }

    /**
     * Shown to those who list sessions: program, host, version.
     *
     * @param metadata at most 4 KiB
     * @return this
     */
    public Builder metadata(String metadata) {
      config.metadata = Objects.requireNonNull(metadata, "metadata");
      return this;
    }

    /**
     * Bounds calls that do not wait for a lock: tries, reads, releases.
     *
     * @param timeout 10 s unless given or zero
     * @return this
     */
    public Builder callTimeout(Duration timeout) {
      config.callTimeout = Objects.requireNonNull(timeout, "timeout");
      return this;
    }

    /**
     * Makes locks count as lost this much earlier than they would: time to stop the work before the server may
     * give the lock to somebody else.
     *
     * @param margin zero unless given; less than half of the ttl
     * @return this
     */
    public Builder safetyMargin(Duration margin) {
      config.safetyMargin = Objects.requireNonNull(margin, "margin");
      return this;
    }

    /**
     * Whether to go to the leader's own address when the service tells it. One that is not among the endpoints
     * is followed once it has answered a check. Turn it off if all calls have to pass a proxy.
     *
     * @param follow true unless given
     * @return this
     */
    public Builder followLeader(boolean follow) {
      config.followLeader = follow;
      return this;
    }

    /**
     * Sets the CAs used to verify the server. Every endpoint must then start with {@code https://} (HF-11.11).
     *
     * @param managers those of the system unless given
     * @return this
     */
    public Builder trustManagers(TrustManager... managers) {
      config.trust = List.of(managers);
      config.tls = true;
      return this;
    }

    /**
     * Sets the client certificate. Every endpoint must then start with {@code https://} (HF-11.11).
     *
     * @param managers none unless given
     * @return this
     */
    public Builder keyManagers(KeyManager... managers) {
      config.keys = List.of(managers);
      config.tls = true;
      return this;
    }

    /**
     * Where futures complete and listeners are called. What it rejects, or would run in the thread that
     * gives it the task, gets a daemon thread of its own.
     *
     * @param executor daemon threads of the client's own, as many as needed, unless given
     * @return this
     */
    public Builder executor(Executor executor) {
      config.executor = Objects.requireNonNull(executor, "executor");
      return this;
    }

    /**
     * What is told to OpenTelemetry.
     *
     * @param openTelemetry the global one unless given, if its API is there at all
     * @return this
     */
    @SuppressWarnings("exports") // who calls this has the API; nobody else needs it
    public Builder openTelemetry(OpenTelemetry openTelemetry) {
      config.openTelemetry = Objects.requireNonNull(openTelemetry, "openTelemetry");
      return this;
    }

    /**
     * Makes the client. It connects to nobody yet.
     *
     * @return the client
     * @throws dev.holdfast.errors.InvalidArgumentException if an option is out of range
     * @throws IllegalStateException if the application's gRPC libraries have mismatched versions
     */
    public HoldfastClient build() {
      GrpcVersions.check();
      return new Client(config.copy());
    }
  }
}
