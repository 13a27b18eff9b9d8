package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.File;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** HF-11.5: each virtual thread is an owner, and waiting does not pin its carrier. */
@Tag("e2e")
class VirtualThreadsTest {
  @TempDir Path dir;

  @Test
  void threadsWaitForEachOther() throws Exception {
    String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
    File errors = dir.resolve("errors").toFile();
    Process process = new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-Djdk.virtualThreadScheduler.parallelism=1",
        "-Djdk.virtualThreadScheduler.maxPoolSize=1", "-cp", System.getProperty("java.class.path"),
        VirtualThreads.class.getName(), TestServer.url()).redirectError(errors).start();
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    assertEquals(0, process.waitFor(), Files.readString(errors.toPath()));
    assertEquals("200 virtual threads", output.strip());
  }
}
