package dev.holdfast.internal;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import dev.holdfast.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;

/** Loads the cross-language test vectors in conformance/vectors. */
final class Vectors {
  private Vectors() {}

  static JsonObject read(String name) {
    try {
      return JsonParser.parseString(Files.readString(
          TestServer.repository().resolve("conformance/vectors").resolve(name))).getAsJsonObject();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  static List<JsonObject> list(String name, String key) {
    return read(name).getAsJsonArray(key).asList().stream().map(JsonElement::getAsJsonObject)
        .toList();
  }

  /** Returns a numeric field of a case, or 0 if it is absent. */
  static long number(JsonObject c, String key) {
    return c.has(key) ? c.get(key).getAsLong() : 0;
  }

  static String text(JsonObject c, String key) {
    return c.has(key) ? c.get(key).getAsString() : "";
  }
}
