package dev.holdfast.testing;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.stream.Collectors;

/** Calls the test controls of the node at {@code url}. */
record Controls(String url, String secret) {
  private static final int TIMEOUT_MILLIS = 60_000;

  String call(String control, Map<String, String> query) {
    String encoded = query.entrySet().stream()
        .map(e -> e.getKey() + "=" + URLEncoder.encode(e.getValue(), StandardCharsets.UTF_8))
        .collect(Collectors.joining("&"));
    try {
      URI uri = URI.create(url + "/dev/" + control + "?" + encoded);
      HttpURLConnection connection = (HttpURLConnection) uri.toURL().openConnection(Proxy.NO_PROXY);
      try {
        return post(connection);
      } finally {
        connection.disconnect();
      }
    } catch (IOException e) {
      throw new UncheckedIOException("the test control " + control + " failed", e);
    }
  }

  private String post(HttpURLConnection connection) throws IOException {
    connection.setRequestMethod("POST");
    connection.setRequestProperty("Authorization", "Bearer " + secret);
    connection.setReadTimeout(TIMEOUT_MILLIS);
    connection.setDoOutput(true);
    connection.setFixedLengthStreamingMode(0); // keeps the JDK from repeating the request
    int status = connection.getResponseCode();
    if (status == HttpURLConnection.HTTP_NOT_FOUND) {
      throw new IllegalStateException(
          "the test controls require a single node, and a holdfast executable as new as this SDK");
    }
    if (status != HttpURLConnection.HTTP_OK) {
      throw new IllegalStateException(read(connection.getErrorStream()));
    }
    return read(connection.getInputStream());
  }

  private static String read(InputStream body) throws IOException {
    try (body) {
      return body == null ? "" : new String(body.readAllBytes(), StandardCharsets.UTF_8).strip();
    }
  }
}
