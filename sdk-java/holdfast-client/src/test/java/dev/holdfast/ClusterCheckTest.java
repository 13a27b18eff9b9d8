package dev.holdfast;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.testing.Server;
import org.junit.jupiter.api.Test;

/** HF-11.13: endpoints of different clusters are reported although each of them works. */
class ClusterCheckTest {
  @Test
  void theErrorNamesEndpointsAndClusters() {
    try (Server a = Server.start(1, TestServer.binary());
        Server b = Server.start(1, TestServer.binary());
        HoldfastClient client = Holdfast.connect(a.url(), b.url())) {
      String message = assertFails(Reason.FORKED, () -> {
        for (int i = 0; i < 30; i++) { // on a busy machine the second response may be late
          client.acquireDetached(client.lock("a" + i), DetachedOptions.defaults());
          Thread.sleep(100);
        }
      }).getMessage();
      assertTrue(message.contains(a.url() + " is in c-") && message.contains(b.url() + " is in c-"), message);
    }
  }
}
