package dev.holdfast.internal.transport;

import dev.holdfast.internal.common.Platform;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.util.Arrays;
import java.util.concurrent.locks.ReentrantLock;
import java.util.regex.Pattern;

/**
 * The last valid value parsed from files. It compares contents, because modification times are unreliable when a
 * rotation swaps symbolic links. Thread-safe.
 */
final class WatchedFiles<T> {
  private static final long CHECK_INTERVAL = 1_000_000_000;
  /** Matches an admin token, an API token, a JWT or a PEM-encoded private key. */
  private static final Pattern SECRET = Pattern.compile("hf[at]_[0-9a-f_]{64}|eyJ[\\w-]+\\.eyJ|PRIVATE KEY-----");

  /** Parses the contents of the files. Those of a null path are null. */
  interface Parser<T> {
    T parse(String[] contents) throws IOException, GeneralSecurityException;
  }

  private final Platform platform;
  private final Parser<T> parser;
  private final Path[] paths;
  private final ReentrantLock lock = new ReentrantLock();
  private long checkedAt;
  private String[] contents;
  private T value;

  /** Loads the files, or throws INVALID_ARGUMENT for the given option. */
  WatchedFiles(Platform platform, String option, Parser<T> parser, Path... paths) {
    this.platform = platform;
    this.parser = parser;
    this.paths = paths;
    if (SECRET.matcher(Arrays.toString(paths)).find()) { // the error from opening it would reveal it
      throw Credentials.invalid(option, "expected the path of a file, not the token or key itself");
    }
    try {
      load();
    } catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
      throw Credentials.invalid(option, e.toString());
    }
  }

  T get(boolean reload) {
    lock.lock();
    try {
      if (reload || platform.nanoTime() - checkedAt >= CHECK_INTERVAL) {
        load();
      }
      return value;
    } catch (IOException | GeneralSecurityException | RuntimeException e) {
      return value; // a rotation may be in progress
    } finally {
      lock.unlock();
    }
  }

  /** Reads a file that may have a byte order mark, in UTF-8 or UTF-16, as Windows editors and shells write it. */
  private static String readText(Path path) throws IOException {
    byte[] bytes = Files.readAllBytes(path);
    boolean utf16 = bytes.length > 0 && (bytes[0] == (byte) 0xff || bytes[0] == (byte) 0xfe);
    String text = new String(bytes, utf16 ? StandardCharsets.UTF_16 : StandardCharsets.UTF_8);
    return text.startsWith("\ufeff") ? text.substring(1) : text;
  }

  private void load() throws IOException, GeneralSecurityException {
    checkedAt = platform.nanoTime();
    String[] current = new String[paths.length];
    for (int i = 0; i < paths.length; i++) {
      current[i] = paths[i] == null ? null : readText(paths[i]);
    }
    if (!Arrays.equals(current, contents)) {
      value = parser.parse(current);
      contents = current;
    }
  }
}
