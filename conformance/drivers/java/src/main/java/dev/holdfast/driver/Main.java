package dev.holdfast.driver;

import dev.holdfast.driver.gen.Command;
import dev.holdfast.driver.gen.Event;
import dev.holdfast.driver.gen.EventKind;
import dev.holdfast.driver.gen.Report;
import dev.holdfast.driver.gen.Result;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The conformance driver for the Java SDK; see conformance/PROTOCOL.md. It uses only the public API. This class
 * handles framing, {@link Commands} executes commands, and {@link Rows} encodes results.
 */
public final class Main {
  private final ReentrantLock out = new ReentrantLock();
  private final OutputStream stdout = System.out;
  private final Commands commands = new Commands(this);

  private Main() {}

  public static void main(String[] args) throws IOException {
    Main driver = new Main();
    System.setOut(System.err); // stdout is reserved for protocol frames
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
      driver.commands.unhandled.incrementAndGet();
      e.printStackTrace();
    });
    driver.serve(new DataInputStream(System.in));
    driver.shutdown();
  }

  private void serve(DataInputStream in) throws IOException {
    while (true) {
      int length;
      try {
        length = in.readInt();
      } catch (EOFException e) {
        return;
      }
      Command command = Command.parseFrom(in.readNBytes(length));
      commands.register(command).execute(() -> execute(command));
    }
  }

  static Thread daemon(Runnable task) {
    Thread t = new Thread(task);
    t.setDaemon(true);
    return t;
  }

  private void execute(Command command) {
    Result.Builder result;
    try {
      result = commands.execute(command);
    } catch (Exception e) {
      result = Rows.failure(e);
    } finally {
      commands.unregister(command);
      Thread.interrupted(); // clears the interrupt from a late Cancel
    }
    send(Report.newBuilder().setResult(result.setCommand(command.getId())).build());
  }

  void push(EventKind kind, Event.Builder event) {
    send(Report.newBuilder().setEvent(event.setKind(kind)).build());
  }

  private void send(Report report) {
    byte[] message = report.toByteArray();
    ByteBuffer frame = ByteBuffer.allocate(4 + message.length).putInt(message.length).put(message);
    out.lock();
    try {
      stdout.write(frame.array());
      stdout.flush();
    } catch (IOException e) {
      Runtime.getRuntime().halt(1); // the runner has exited
    } finally {
      out.unlock();
    }
  }

  /** Closes all clients and exits. Sessions that cannot be closed within 4 s are left to expire. */
  private void shutdown() {
    CompletableFuture<?>[] closes = commands.clients.values().stream()
        .map(c -> CompletableFuture.runAsync(c.client()::closeNow, task -> daemon(task).start()))
        .toArray(CompletableFuture<?>[]::new);
    try {
      CompletableFuture.allOf(closes).exceptionally(e -> null).get(4, TimeUnit.SECONDS);
    } catch (TimeoutException | InterruptedException | java.util.concurrent.ExecutionException e) {
      System.err.println("not all clients were closed: " + e);
    }
    System.exit(0);
  }
}
