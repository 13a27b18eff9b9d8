package dev.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.JavaCompiler;
import javax.tools.StandardJavaFileManager;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;

/** Compiles and runs the examples and the README snippets, and checks the output of the examples. */
@Tag("e2e")
class DocsTest {
  private static final Pattern SNIPPET = Pattern.compile("```java\n(.*?)```", Pattern.DOTALL);

  @TempDir Path dir;

  @TestFactory
  Stream<DynamicTest> examples() throws Exception {
    Map<String, Path> sources = new TreeMap<>();
    try (Stream<Path> found = Files.list(TestServer.repository().resolve("examples"))) {
      for (Path example : found.filter(p -> Files.isDirectory(p.resolve("java"))).toList()) {
        try (Stream<Path> files = Files.list(example.resolve("java"))) {
          sources.put(example.getFileName().toString(),
              files.filter(f -> f.toString().endsWith(".java")).findFirst().orElseThrow());
        }
      }
    }
    assertEquals(8, sources.size());
    compile(sources.values());
    return sources.entrySet().stream().map(e -> DynamicTest.dynamicTest(e.getKey(), () -> {
      String name = e.getValue().getFileName().toString().replace(".java", "");
      Path expected = e.getValue().getParent().getParent().resolve("expected.txt");
      assertEquals(Files.readString(expected), run(name));
    }));
  }

  @TestFactory
  Stream<DynamicTest> snippets() throws Exception {
    String readme = Files.readString(TestServer.repository().resolve("sdk-java/README.md"));
    List<Path> sources = new ArrayList<>();
    Matcher m = SNIPPET.matcher(readme);
    while (m.find()) {
      sources.add(program("Snippet" + (sources.size() + 1), m.group(1)));
    }
    assertTrue(sources.size() >= 6);
    compile(sources);
    return sources.stream().map(s -> s.getFileName().toString().replace(".java", ""))
        .map(name -> DynamicTest.dynamicTest(name, () -> run(name)));
  }

  /** Wraps a snippet in a class with a main method. */
  private Path program(String name, String snippet) throws IOException {
    Map<Boolean, String> parts = snippet.lines().collect(Collectors.partitioningBy(
        line -> line.startsWith("import "), Collectors.joining("\n")));
    String text = parts.get(true) + "\npublic class " + name
        + " {\n  public static void main(String[] args) throws Exception {\n"
        + parts.get(false).replace("http://127.0.0.1:7480", TestServer.url()) + "\n  }\n}\n";
    return Files.writeString(dir.resolve(name + ".java"), text);
  }

  private void compile(Iterable<Path> sources) throws IOException {
    JavaCompiler javac = ToolProvider.getSystemJavaCompiler();
    try (StandardJavaFileManager files =
        javac.getStandardFileManager(null, null, StandardCharsets.UTF_8)) {
      // A snippet need not use the exception variable or the handle that it shows.
      List<String> options = List.of("-d", dir.toString(), "-Werror", "-Xlint:all,-try,-processing",
          "-proc:none", "-cp", System.getProperty("java.class.path"));
      StringBuilder output = new StringBuilder();
      boolean compiled = javac.getTask(null, files, d -> output.append(d).append('\n'), options, null,
          files.getJavaFileObjectsFromPaths(listed(sources))).call();
      assertTrue(compiled, output::toString);
    }
  }

  private static List<Path> listed(Iterable<Path> sources) {
    List<Path> list = new ArrayList<>();
    sources.forEach(list::add);
    return list;
  }

  private String run(String name) throws Exception {
    ProcessBuilder program = new ProcessBuilder(
        Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC", "-cp", dir + File.pathSeparator + System.getProperty("java.class.path"),
        WarmStart.class.getName(), TestServer.url(), name);
    program.environment().put("HOLDFAST_ENDPOINTS", TestServer.url());
    program.environment().put("HOLDFAST_BIN", TestServer.binary().toString());
    File errors = dir.resolve(name + ".err").toFile();
    Process process = program.redirectError(errors).start();
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    assertEquals(0, process.waitFor(), () -> {
      try {
        return Files.readString(errors.toPath());
      } catch (IOException e) {
        return e.toString();
      }
    });
    return output;
  }
}
