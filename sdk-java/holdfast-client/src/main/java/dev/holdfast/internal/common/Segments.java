package dev.holdfast.internal.common;

import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;

/** Escapes strings into segments of lock names (HF-1.5). */
public final class Segments {
  private static final int MAX_LENGTH = 200;
  private static final int PREFIX_LENGTH = 134; // leaves space for "%%" and the hash
  private static final HexFormat UPPER_HEX = HexFormat.of().withUpperCase();

  private Segments() {}

  /** Implements {@link dev.holdfast.Holdfast#escapeSegment}. */
  public static String escape(String text) {
    if (text.isEmpty()) {
      return "%";
    }
    if (text.equals(".") || text.equals("..")) {
      return "%2E".repeat(text.length());
    }
    byte[] bytes = utf8(text);
    StringBuilder out = new StringBuilder();
    for (byte b : bytes) {
      if (b > 0 && (Character.isLetterOrDigit(b) || "-._~".indexOf(b) >= 0)) {
        out.append((char) b);
      } else {
        out.append('%').append(UPPER_HEX.toHexDigits(b));
      }
      if (out.length() > MAX_LENGTH) {
        return out.substring(0, PREFIX_LENGTH) + "%%" + sha256(bytes);
      }
    }
    return out.toString();
  }

  /** Unlike String.getBytes, encodes an unpaired surrogate as three bytes instead of replacing it with "?". */
  private static byte[] utf8(String text) {
    ByteArrayOutputStream out = new ByteArrayOutputStream();
    text.codePoints().forEach(c -> {
      if (Character.getType(c) == Character.SURROGATE) {
        out.write(0xE0 | c >> 12);
        out.write(0x80 | c >> 6 & 0x3F);
        out.write(0x80 | c & 0x3F);
      } else {
        out.writeBytes(Character.toString(c).getBytes(StandardCharsets.UTF_8));
      }
    });
    return out.toByteArray();
  }

  private static String sha256(byte[] bytes) {
    try {
      return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(bytes));
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("every Java platform has SHA-256", e);
    }
  }
}
