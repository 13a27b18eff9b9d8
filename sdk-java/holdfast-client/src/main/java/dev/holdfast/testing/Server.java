package dev.holdfast.testing;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * {@code holdfast dev}: one node or several on 127.0.0.1, with data that goes away at the end.
 *
 * <p>One that nobody closes ends with the program. If the program is killed, the nodes end too.
 */
public final class Server implements AutoCloseable {
  /** Seconds until a server that does not stop is killed: longer than it waits for its nodes. */
  private static final long STOP_MOST = 20;

  /** A node, its process id and its URL, in the table that dev prints. */
  private static final Pattern ROW = Pattern.compile("n\\d+\\s+(\\d+)\\s+(http://\\S+).*");

  private final Process process;
  private final List<Long> pids = new ArrayList<>();
  private final List<String> urls = new ArrayList<>();

  private Server(Process process) {
    this.process = process;
  }

  /**
   * Starts one node, and waits until it serves. The executable is that named by {@code HOLDFAST_BIN}, or
   * {@code holdfast} on the {@code PATH}.
   *
   * @return the server
   * @throws UncheckedIOException if it does not start
   */
  public static Server start() {
    return start(1);
  }

  /**
   * Starts a cluster, and waits until it serves. The executable is that of {@link #start()}.
   *
   * @param nodes 1, 3 or 5
   * @return the server
   * @throws UncheckedIOException if it does not start
   */
  public static Server start(int nodes) {
    String named = System.getenv("HOLDFAST_BIN");
    return start(nodes, Path.of(named == null || named.isEmpty() ? "holdfast" : named));
  }

  /**
   * Starts a cluster, and waits until it serves.
   *
   * @param nodes 1, 3 or 5
   * @param binary the {@code holdfast} executable
   * @return the server
   * @throws UncheckedIOException if it does not start
   */
  public static Server start(int nodes, Path binary) {
    ProcessBuilder dev = new ProcessBuilder(binary.toString(), "dev", "--temporary", "--client-port", "0",
        "--until-stdin-ends", "--nodes", Integer.toString(nodes)).redirectErrorStream(true);
    dev.environment().put("TMPDIR", System.getProperty("java.io.tmpdir"));
    Server server;
    try {
      server = new Server(dev.start());
    } catch (IOException e) {
      throw new UncheckedIOException("holdfast cannot be run; set HOLDFAST_BIN to where it is", e);
    }
    server.awaitNodes(nodes);
    return server;
  }

  private void awaitNodes(int nodes) {
    StringBuilder said = new StringBuilder();
    Iterator<String> lines = process.inputReader(StandardCharsets.UTF_8).lines().iterator();
    while (urls.size() < nodes && lines.hasNext()) {
      String line = lines.next();
      said.append(line).append('\n');
      Matcher row = ROW.matcher(line);
      if (row.matches()) {
        pids.add(Long.parseLong(row.group(1)));
        urls.add(row.group(2));
      }
    }
    if (urls.size() < nodes) {
      close();
      throw new UncheckedIOException(new IOException("holdfast dev did not start:\n" + said));
    }
    Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    // What it says later is of no interest, but must not fill its pipe.
    Thread reader = new Thread(() -> lines.forEachRemaining(line -> { }), "holdfast-testing");
    reader.setDaemon(true);
    reader.start();
  }

  /**
   * Base URL of the first node, for {@link dev.holdfast.Holdfast#connect}.
   *
   * @return the URL
   */
  public String url() {
    return urls.get(0);
  }

  /**
   * Base URLs of all nodes.
   *
   * @return the URLs
   */
  public List<String> urls() {
    return List.copyOf(urls);
  }

  /**
   * Process ids of the nodes. One that is killed is started again after a second, as another.
   *
   * @return the ids, in the order of {@link #urls}
   */
  public List<Long> pids() {
    return List.copyOf(pids);
  }

  /** Stops it, and removes its data. It may be called again. */
  @Override
  public void close() {
    // Process.destroy would close its output too, and then it ends before its nodes when it next says something.
    process.toHandle().destroy();
    process.onExit().completeOnTimeout(process, STOP_MOST, TimeUnit.SECONDS).join();
    process.toHandle().destroyForcibly();
    process.onExit().join();
  }
}
