package dev.holdfast.internal.common;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Objects;
import java.util.stream.Stream;

/** The default session metadata (HF-11.19). */
public final class ProcessMetadata {
  private static final int MAX_PART_CHARACTERS = 64;

  private ProcessMetadata() {
  }

  /** Describes this process, as in "billing.jar, app-1, pid 42". */
  public static String describe() {
    try {
      return program(System.getProperty("sun.java.command", ""), System.getProperty("java.class.path", ""))
          + ", " + truncate(host()) + ", pid " + ProcessHandle.current().pid();
    } catch (SecurityException e) {
      return "java, unknown host";
    }
  }

  /** Returns the JAR's file name or the main class's simple name. In {@code command}, the arguments follow it. */
  static String program(String command, String classPath) {
    // With -jar, the class path is the JAR's path, which may contain spaces.
    if (!classPath.isEmpty() && (command + " ").startsWith(classPath + " ")) {
      return truncate(new File(classPath).getName());
    }
    String main = new File(command.split(" ", 2)[0]).getName();
    if (main.isEmpty()) {
      return "java";
    }
    return truncate(main.endsWith(".jar") ? main : main.substring(main.lastIndexOf('.') + 1));
  }

  /** Avoids {@code InetAddress.getLocalHost}, which can block on DNS. */
  private static String host() {
    try {
      return Files.readAllLines(Path.of("/proc/sys/kernel/hostname")).stream().findFirst().orElse("unknown host");
    } catch (IOException e) {
      return Stream.of("COMPUTERNAME", "HOSTNAME").map(System::getenv).filter(Objects::nonNull).findFirst()
          .orElse("unknown host");
    }
  }

  private static String truncate(String text) {
    int[] characters = text.codePoints().limit(MAX_PART_CHARACTERS).toArray();
    return new String(characters, 0, characters.length);
  }
}
