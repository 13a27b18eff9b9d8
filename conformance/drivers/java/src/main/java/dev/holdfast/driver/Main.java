package dev.holdfast.driver;

import dev.holdfast.Holdfast;
import dev.holdfast.driver.gen.Command;
import dev.holdfast.driver.gen.Report;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * The conformance driver for the Java SDK; see conformance/PROTOCOL.md. {@link Commands} executes commands through the
 * public API, and {@link Rows} encodes results. With {@code --scripted}, {@link Script} replaces this environment.
 */
public final class Main implements Environment {
  private final Frames frames;
  private final Commands commands = new Commands(this);

  private Main(Frames frames) {
    this.frames = frames;
  }

  public static void main(String[] args) throws IOException {
    Frames frames = new Frames();
    System.setOut(System.err); // stdout is reserved for protocol frames
    if (List.of(args).contains("--scripted")) {
      Script.serve(frames);
    } else {
      new Main(frames).serve();
    }
    System.exit(0);
  }

  private void serve() throws IOException {
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
      commands.unhandled.incrementAndGet();
      e.printStackTrace();
    });
    for (byte[] frame = frames.read(); frame != null; frame = frames.read()) {
      commands.submit(Command.parseFrom(frame));
    }
    closeClients();
  }

  /** Sessions that cannot be closed within 4 s are left to expire. */
  private void closeClients() {
    CompletableFuture<?>[] closes = commands.clients.values().stream()
        .map(c -> CompletableFuture.runAsync(c.client()::closeNow, this::spawn))
        .toArray(CompletableFuture<?>[]::new);
    try {
      CompletableFuture.allOf(closes).exceptionally(e -> null).get(4, TimeUnit.SECONDS);
    } catch (TimeoutException | InterruptedException | java.util.concurrent.ExecutionException e) {
      System.err.println("not all clients were closed: " + e);
    }
  }

  @Override
  public Holdfast.Builder builder() {
    return Holdfast.builder();
  }

  @Override
  public Thread newThread(Runnable task) {
    return Thread.ofPlatform().daemon().unstarted(task);
  }

  @Override
  public CompletableFuture<Void> after(long millis) {
    return new CompletableFuture<Void>().completeOnTimeout(null, millis, TimeUnit.MILLISECONDS);
  }

  @Override
  public long currentTimeMillis() {
    return System.currentTimeMillis();
  }

  @Override
  public void send(Report report) {
    frames.write(report.toByteArray());
  }
}
