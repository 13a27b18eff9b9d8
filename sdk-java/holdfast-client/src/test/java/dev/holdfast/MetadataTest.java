package dev.holdfast;

import static dev.holdfast.TestServer.DETACHED;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

/** Tests the metadata of sessions and detached grants against a real server (HF-11.19). */
class MetadataTest {
  @Test
  void defaultDescribesTheProcess() {
    assertMetadata(TestServer.builder(), "[^,]+, [^,]+, pid " + ProcessHandle.current().pid());
  }

  @Test
  void explicitValueWins() {
    assertMetadata(TestServer.builder().metadata(""), "");
    assertMetadata(TestServer.builder().metadata("mine"), "mine");
  }

  private static void assertMetadata(Holdfast.Builder builder, String pattern) {
    String held = name();
    String detached = name();
    String repeatable = name();
    try (HoldfastClient client = builder.build()) {
      client.lock(held).acquire();
      client.acquireDetached(client.lock(detached), DETACHED);
      client.acquireDetached(client.lock(repeatable), DETACHED.nonce(repeatable));
      String metadata = client.getLock(held).holders().get(0).sessionMetadata();
      assertTrue(metadata.matches(pattern), metadata);
      assertEquals(metadata, client.getLock(detached).holders().get(0).metadata());
      assertEquals("", client.getLock(repeatable).holders().get(0).metadata());
    }
  }
}
