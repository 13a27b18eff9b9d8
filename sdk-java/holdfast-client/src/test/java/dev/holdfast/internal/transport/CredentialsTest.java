package dev.holdfast.internal.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonElement;
import dev.holdfast.AuthToken;
import dev.holdfast.Holdfast;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Vectors;
import dev.holdfast.internal.session.Fakes;
import dev.holdfast.simulation.Simulator;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

/** Tests credential options (HF-11.14, HF-11.15). The conformance suite covers rotation against secured nodes. */
class CredentialsTest {
  @RegisterExtension final Simulator sim = new Simulator();
  private final Fakes.VirtualTime time = new Fakes.VirtualTime();

  private static List<String> vectors(String name) {
    return Vectors.read("credentials.json").getAsJsonArray(name).asList().stream()
        .map(JsonElement::getAsString).toList();
  }

  private static Holdfast.Builder builder(String endpoint, String token) {
    return Holdfast.builder().endpoint(endpoint).authToken(token);
  }

  private Transport transport(String endpoint, Map<String, String> env) {
    Config config = new Config();
    config.endpoints.add(endpoint);
    config.env = env;
    return new Transport(config, time);
  }

  @Test
  void tokensAndEndpointsAreValidated() {
    vectors("valid_tokens").forEach(token -> builder("localhost:1", token).build().close());
    for (String token : vectors("malformed_tokens")) {
      Exception e = assertThrows(InvalidArgumentException.class, builder("localhost:1", token)::build);
      assertFalse((e + " " + new AuthToken(token, null)).contains("s3cret"));
    }
    vectors("confidential_endpoints").forEach(endpoint -> builder(endpoint, "s3cret").build().close());
    for (String endpoint : vectors("exposed_endpoints")) {
      assertThrows(InvalidArgumentException.class, builder(endpoint, "s3cret")::build);
      builder(endpoint, "s3cret").insecureAuth(true).build().close();
    }
  }

  @Test
  void secretPassedAsPathIsHidden() {
    for (String secret : vectors("secrets_as_paths")) {
      for (String name : List.of("HOLDFAST_AUTH_TOKEN_FILE", "HOLDFAST_CERT")) {
        Exception e = assertThrows(InvalidArgumentException.class, () -> transport("https://n1", Map.of(name, secret)));
        assertFalse(e.toString().contains("s3cret"), e.toString());
      }
    }
  }

  @Test
  void fileMayHaveByteOrderMark(@TempDir Path dir) throws Exception {
    for (String encoding : List.of("UTF-8", "UTF-16LE", "UTF-16BE")) {
      Path file = Files.writeString(dir.resolve("token"), "\ufeffs3cret\r\n", Charset.forName(encoding));
      Transport transport = transport("localhost:1", Map.of("HOLDFAST_AUTH_TOKEN_FILE", file.toString()));
      assertEquals("s3cret", transport.credentials.token(false));
    }
  }

  @Test
  void environmentTokenIgnoresPlaintextLeader() {
    Map<String, String> env = Map.of("HOLDFAST_AUTH_TOKEN", "s3cret", "HOLDFAST_CACERT", "missing.pem");
    Transport transport = transport("localhost:1", env);
    assertEquals("s3cret", transport.credentials.token(false));
    Node local = transport.pick(true, false).node();
    assertFalse(transport.followRedirect("http://node.invalid:1", local));
    assertTrue(transport.followRedirect("http://localhost:2", local));
    assertEquals("tls", assertThrows(InvalidArgumentException.class, () -> transport("https://n1", env)).field());
  }

  @Test
  void hangingProviderIsSharedInterruptedAndCalledAgain() throws Exception {
    Semaphore results = new Semaphore(0);
    CompletableFuture<Thread> first = new CompletableFuture<>();
    CallbackToken source = new CallbackToken(() -> {
      first.complete(Thread.currentThread());
      results.acquire();
      return new AuthToken("s3cret", null);
    }, sim.simulation, sim.simulation.newTimers());
    CompletableFuture<AuthToken> hanging = source.refresh(null);
    assertSame(hanging, source.refresh(null));
    sim.advance(10 * Fakes.SECOND - 1);
    assertFalse(hanging.isDone());
    sim.advance(1);
    assertTrue(hanging.isCompletedExceptionally());
    first.get().join();
    results.release();
    CompletableFuture<AuthToken> second = source.refresh(null);
    assertEquals("s3cret", second.get().value());
    assertNull(source.refresh(null));
  }

  @Test
  void traditionalKeysAreReadAndMatched() throws Exception {
    for (String algorithm : List.of("RSA", "EC")) {
      KeyPairGenerator generator = KeyPairGenerator.getInstance(algorithm);
      generator.initialize(algorithm.equals("RSA") ? 1024 : 256);
      KeyPair pair = generator.generateKeyPair();
      byte[] pkcs8 = pair.getPrivate().getEncoded();
      byte[] inner = Arrays.copyOfRange(pkcs8, algorithm.equals("RSA") ? 26 : 28, pkcs8.length);
      String pem = "-----BEGIN %1$s PRIVATE KEY-----\n%2$s\n-----END %1$s PRIVATE KEY-----\n"
          .formatted(algorithm, Base64.getMimeEncoder().encodeToString(inner));
      assertEquals(pair.getPrivate(), Pem.privateKey(pem, pair.getPublic()));
      assertThrows(GeneralSecurityException.class, () -> Pem.privateKey(pem, generator.generateKeyPair().getPublic()));
    }
  }
}
