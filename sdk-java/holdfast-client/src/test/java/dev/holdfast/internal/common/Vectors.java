package dev.holdfast.internal.common;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import dev.holdfast.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;

/** Loads the cross-language test vectors in conformance/vectors. */
public final class Vectors {
  private Vectors() {}

  public static JsonObject read(String name) {
    try {
      return JsonParser.parseString(Files.readString(
          TestServer.repository().resolve("conformance/vectors").resolve(name))).getAsJsonObject();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  public static List<JsonObject> list(String name, String key) {
    return read(name).getAsJsonArray(key).asList().stream().map(JsonElement::getAsJsonObject)
        .toList();
  }

  /** Returns a numeric field of a case, or 0 if it is absent. */
  public static long number(JsonObject c, String key) {
    return c.has(key) ? c.get(key).getAsLong() : 0;
  }

  public static String text(JsonObject c, String key) {
    return c.has(key) ? c.get(key).getAsString() : "";
  }
}
