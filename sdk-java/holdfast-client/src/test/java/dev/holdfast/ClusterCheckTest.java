package dev.holdfast;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.internal.transport.FakeNode;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.simulation.Simulator;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** HF-11.13: endpoints of different clusters are reported although each of them works. */
class ClusterCheckTest {
  @RegisterExtension final Simulator sim = new Simulator();

  private FakeNode nodeOf(String cluster) {
    return sim.node().on(Method.GET_LOCK,
        r -> GetLockResponse.newBuilder().setCluster(ClusterRef.newBuilder().setClusterId(cluster)).build());
  }

  @Test
  void theErrorNamesEndpointsAndClusters() {
    FakeNode a = nodeOf("c-1");
    FakeNode b = nodeOf("c-2");
    try (ClientImpl client = new ClientImpl(sim.config(a, b))) {
      String message = assertFails(Reason.FORKED,
          () -> client.acquireDetached(client.lock("a"), DetachedOptions.defaults())).getMessage();
      assertTrue(message.contains(a.url() + " is in c-1") && message.contains(b.url() + " is in c-2"), message);
    }
  }
}
