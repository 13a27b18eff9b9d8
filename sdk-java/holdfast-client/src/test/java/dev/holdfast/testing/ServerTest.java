package dev.holdfast.testing;

import static dev.holdfast.TestServer.binary;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that the test server cleans up its processes and data, however the JVM exits. */
@Tag("e2e")
class ServerTest {
  @TempDir Path dir;

  /** Starts a server, never closes it, and exits at the end of standard input. */
  static final class Program {
    private Program() {}

    public static void main(String[] args) throws IOException {
      System.out.println(Server.start().pids().get(0));
      System.in.read();
    }
  }

  private static boolean isAlive(long pid) {
    return ProcessHandle.of(pid).isPresent();
  }

  private List<Path> remainingFiles() throws IOException {
    try (Stream<Path> files = Files.list(dir)) {
      return files.toList();
    }
  }

  private Process program() throws IOException {
    ProcessBuilder program = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
        "-Djava.io.tmpdir=" + dir, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"),
        Program.class.getName());
    program.environment().put("HOLDFAST_BIN", binary().toString());
    return program.redirectError(ProcessBuilder.Redirect.INHERIT).start();
  }

  @Test
  void closeStopsNode() {
    Server server = Server.start(1, binary());
    long node = server.pids().get(0);
    assertEquals(List.of(server.url()), server.urls());
    assertTrue(isAlive(node));
    server.close();
    assertFalse(isAlive(node));
    server.close();
  }

  @Test
  void jvmExitStopsNodeAndDeletesData() throws Exception {
    Process program = program();
    try (BufferedReader out = program.inputReader(StandardCharsets.UTF_8)) {
      long node = Long.parseLong(out.readLine());
      assertEquals(1, remainingFiles().size());
      program.getOutputStream().close();
      assertEquals(0, program.waitFor());
      assertFalse(isAlive(node));
      assertEquals(List.of(), remainingFiles());
    }
  }

  @Test
  void jvmKillStopsNodeAndDeletesData() throws Exception {
    Process program = program();
    try (BufferedReader out = program.inputReader(StandardCharsets.UTF_8)) {
      long node = Long.parseLong(out.readLine());
      assertTrue(isAlive(node));
      program.destroyForcibly();
      eventually("node exits", () -> !isAlive(node));
      eventually("data is deleted", () -> dir.toFile().list().length == 0);
    }
  }

  @Test
  void startupErrorsAreDescriptive() {
    String none = assertThrows(UncheckedIOException.class, () -> Server.start(1, dir.resolve("none"))).getMessage();
    assertTrue(none.contains("HOLDFAST_BIN"), none);
    String two = assertThrows(UncheckedIOException.class, () -> Server.start(2, binary())).getMessage();
    assertTrue(two.contains("1, 3 or 5"), two);
  }
}
