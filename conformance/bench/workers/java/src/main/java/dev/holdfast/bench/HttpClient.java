package dev.holdfast.bench;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.URI;
import java.net.URLConnection;

/** Two JSON calls on the caller's thread. {@code java.net.http} would hand each one to other threads. */
record HttpClient(String url) implements Client {
  HttpClient {
    System.setProperty("http.maxConnections", "256");
  }

  /** Throws unless the status is a success. */
  private JsonObject call(String method, String body) throws IOException {
    URLConnection connection = URI.create(url + "/holdfast.v1.LockService/" + method).toURL().openConnection();
    connection.setRequestProperty("Content-Type", "application/json");
    connection.setDoOutput(true);
    try (OutputStream out = connection.getOutputStream()) {
      out.write(body.getBytes(UTF_8));
    }
    try (InputStream in = connection.getInputStream()) {
      return JsonParser.parseString(new String(in.readAllBytes(), UTF_8)).getAsJsonObject();
    }
  }

  @Override
  public Action acquire(Request request, String name) throws IOException {
    JsonObject result = call("Acquire", "{\"name\":\"" + name + "\"}");
    if (!result.get("outcome").getAsString().equals("OUTCOME_GRANTED")) {
      throw new IOException(name + ": " + result);
    }
    JsonObject release = new JsonObject();
    release.add("grantId", result.getAsJsonObject("grant").get("id"));
    release.add("sessionId", result.get("sessionId"));
    return () -> call("Release", release.toString());
  }
}
