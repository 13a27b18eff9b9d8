package dev.holdfast.testing;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A temporary cluster for tests, run by {@code holdfast dev} on 127.0.0.1. Thread-safe.
 *
 * <p>If the server is not closed, it stops and deletes its data when the JVM exits or is killed.
 *
 * <p>The controls {@link #advance}, {@link #hold} and {@link #link} require a single node. They throw
 * {@link IllegalStateException} if the server refuses, and {@link UncheckedIOException} if it is unreachable.
 */
public final class Server implements AutoCloseable {
  /** Time before the process is killed. It exceeds the time that the process allows its nodes to stop. */
  private static final long STOP_TIMEOUT_SECONDS = 20;

  /** Matches a node's PID and URL in the output of {@code holdfast dev}. */
  private static final Pattern ROW = Pattern.compile("n\\d+\\s+(\\d+)\\s+(http://\\S+).*");

  private final Process process;
  private final String secret;
  private final List<Long> pids = new ArrayList<>();
  private final List<String> urls = new ArrayList<>();

  private Server(Process process, String secret) {
    this.process = process;
    this.secret = secret;
  }

  /**
   * Starts one node and waits until it is ready. Runs {@code $HOLDFAST_BIN} if set, and otherwise {@code holdfast}
   * from the {@code PATH}.
   *
   * @return the server
   * @throws UncheckedIOException if the server fails to start
   */
  public static Server start() {
    return start(1);
  }

  /**
   * Starts a cluster and waits until it is ready. Locates the executable as {@link #start()} does.
   *
   * @param nodes 1, 3 or 5
   * @return the server
   * @throws UncheckedIOException if the server fails to start
   */
  public static Server start(int nodes) {
    String configured = System.getenv("HOLDFAST_BIN");
    return start(nodes, Path.of(configured == null || configured.isEmpty() ? "holdfast" : configured));
  }

  /**
   * Starts a cluster with the given executable and waits until it is ready.
   *
   * @param nodes 1, 3 or 5
   * @param binary the {@code holdfast} executable
   * @return the server
   * @throws UncheckedIOException if the server fails to start
   */
  public static Server start(int nodes, Path binary) {
    ProcessBuilder dev = new ProcessBuilder(binary.toString(), "dev", "--temporary", "--client-port", "0",
        "--until-stdin-ends", "--nodes", Integer.toString(nodes)).redirectErrorStream(true);
    dev.environment().put("TMPDIR", System.getProperty("java.io.tmpdir"));
    String secret = nodes == 1 ? UUID.randomUUID().toString() : "";
    dev.environment().put("HOLDFAST_DEV_CONTROLS", secret);
    Server server;
    try {
      server = new Server(dev.start(), secret);
    } catch (IOException e) {
      throw new UncheckedIOException("cannot run holdfast; add it to PATH or set HOLDFAST_BIN", e);
    }
    server.awaitNodes(nodes);
    return server;
  }

  private void awaitNodes(int nodes) {
    StringBuilder output = new StringBuilder();
    Iterator<String> lines = process.inputReader(StandardCharsets.UTF_8).lines().iterator();
    while (urls.size() < nodes && lines.hasNext()) {
      String line = lines.next();
      output.append(line).append('\n');
      Matcher row = ROW.matcher(line);
      if (row.matches()) {
        pids.add(Long.parseLong(row.group(1)));
        urls.add(row.group(2));
      }
    }
    if (urls.size() < nodes) {
      close();
      throw new UncheckedIOException(new IOException("holdfast dev did not start:\n" + output));
    }
    Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    // Drain further output so that the process never blocks on a full pipe.
    Thread reader = new Thread(() -> lines.forEachRemaining(line -> { }), "holdfast-testing");
    reader.setDaemon(true);
    reader.start();
  }

  /** {@return the base URL of the first node, for {@link dev.holdfast.Holdfast#connect}} */
  public String url() {
    return urls.get(0);
  }

  /** {@return the base URLs of all nodes} */
  public List<String> urls() {
    return List.copyOf(urls);
  }

  /**
   * Returns the initial process IDs of the nodes. A killed node restarts after one second with a new PID.
   *
   * @return the PIDs, in the order of {@link #urls}
   */
  public List<Long> pids() {
    return List.copyOf(pids);
  }

  /**
   * Moves the server's time forward. On return, the leases, minimum and maximum holds, wait limits and lock delays in
   * that period have ended, in order. Clients learn of that moments later.
   *
   * <p>Connected clients keep their sessions. A session whose client is cut off or has exited, and a detached grant,
   * expire after their TTL. The clocks of clients do not move, so {@link dev.holdfast.Handle#remaining} can be too long
   * afterwards.
   *
   * @param duration the time to skip, in whole milliseconds
   */
  public void advance(Duration duration) {
    controls().call("advance", Map.of("ms", Long.toString(duration.toMillis())));
  }

  /**
   * Acquires an exclusive lock in the default namespace as another client. Fails if the lock is not free.
   *
   * @param name the name of the lock
   * @return the hold
   */
  public Hold hold(String name) {
    return hold(name, false, "");
  }

  /**
   * Acquires a lock as another client. Fails if the lock is not free.
   *
   * @param name the name of the lock
   * @param shared whether to hold it in shared mode instead of exclusively
   * @param namespace the namespace, or the empty string for the default one
   * @return the hold
   */
  public Hold hold(String name, boolean shared, String namespace) {
    Map<String, String> query = Map.of("name", name, "shared", Boolean.toString(shared), "namespace", namespace);
    return new Hold(controls(), controls().call("hold", query));
  }

  /** {@return a new route to the server, which the test can cut} */
  public Link link() {
    Link link = new Link(controls());
    link.restore(); // Without the controls, this fails more clearly than a client would.
    return link;
  }

  private Controls controls() {
    return new Controls(url(), secret);
  }

  /** Stops the server and deletes its data. This method is idempotent. */
  @Override
  public void close() {
    // Process.destroy would also close the output pipe, and the next write would kill the process before its nodes
    // stop.
    process.toHandle().destroy();
    process.onExit().completeOnTimeout(process, STOP_TIMEOUT_SECONDS, TimeUnit.SECONDS).join();
    process.toHandle().destroyForcibly();
    process.onExit().join();
  }
}
