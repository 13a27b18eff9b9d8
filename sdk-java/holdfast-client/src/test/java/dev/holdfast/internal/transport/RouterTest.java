package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import dev.holdfast.DetachedOptions;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.TestServer;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Vectors;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Redirects between clusters (HF-11.30 to HF-11.32). The conformance suite covers sessions and watches. */
class RouterTest {
  private static List<String> strings(JsonObject c, String key) {
    return c.has(key) ? c.getAsJsonArray(key).asList().stream().map(JsonElement::getAsString).toList() : List.of();
  }

  @Test
  void redirectVectors() {
    for (String host : strings(Vectors.read("redirects.json"), "malformed_hosts")) {
      assertThrows(InvalidArgumentException.class, Holdfast.builder().endpoint("n1:1").trustedHosts(host)::build, host);
    }
    for (JsonObject c : Vectors.list("redirects.json", "cases")) {
      Config config = new Config();
      config.endpoints = List.of(Vectors.text(c, "endpoint"));
      config.trustedHosts = strings(c, "trusted");
      config.insecureAuth = c.has("insecure");
      Path file = Path.of("unread.pem");
      config.tlsFiles = new Config.TlsFiles(c.has("ca") ? file : null, c.has("certificate") ? file : null, null);
      RedirectPolicy policy = new RedirectPolicy(config, c.has("token"));
      boolean fromTls = config.endpoints.get(0).startsWith("https:");
      strings(c, "allowed").forEach(url -> assertNull(policy.refusal(url, fromTls), c.get("name") + ": " + url));
      strings(c, "refused").forEach(url -> assertNotNull(policy.refusal(url, fromTls), c.get("name") + ": " + url));
    }
  }

  private static Process holdfast(String arguments) throws IOException {
    ProcessBuilder builder = new ProcessBuilder(TestServer.binary().toString());
    builder.command().addAll(List.of(arguments.split(" ")));
    return builder.start();
  }

  @Tag("e2e")
  @Test
  void sessionlessCallsFollowMove() throws Exception {
    Process dev = holdfast("dev --clusters 2 --temporary --client-port 0 --until-stdin-ends -o json");
    JsonObject started = JsonParser.parseString(dev.inputReader().readLine()).getAsJsonObject();
    String directory = strings(started.getAsJsonObject("clusters"), "c1").get(0);
    Holdfast.Builder builder = TestServer.realTime(directory).namespace("shop");
    try (HoldfastClient client = builder.build(); HoldfastClient fresh = builder.build()) {
      final String clusterId = client.admin().status().clusterId();
      client.admin().freeze("a", "test");
      final var waiting = client.acquireDetachedAsync(client.lock("a"), DetachedOptions.defaults());
      TestServer.eventually("the acquire is queued", () -> !client.getLock("a").waiters().isEmpty());
      assertEquals(0, holdfast("namespace move shop --to c2 --endpoints " + directory).waitFor());
      client.admin().thaw("a");
      String ref = waiting.get().ref();
      client.releaseDetached(ref);
      assertEquals(clusterId, client.admin().status().clusterId());
      // A redirect is not an attempt that may have released the grant.
      assertFails(Reason.SESSION_EXPIRED, () -> fresh.releaseDetached(ref));
    } finally {
      dev.getOutputStream().close();
      dev.waitFor();
    }
  }
}
