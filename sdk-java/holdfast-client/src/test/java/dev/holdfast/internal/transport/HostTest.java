package dev.holdfast.internal.transport;

import static dev.holdfast.TestServer.HANG_LIMIT;
import static dev.holdfast.TestServer.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;

import dev.holdfast.internal.api.ClientImpl;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** HF-11.39: each address of a name is an endpoint. */
@Tag("e2e")
class HostTest {
  /** Refuses connections, whether or not the machine has IPv6. */
  private static final String DEAD = "::1";
  private static final String LIVE = "127.0.0.1";

  private final AtomicInteger lookups = new AtomicInteger();
  private volatile List<String> addresses;
  private FakeNode node;
  private ClientImpl client;
  private Host host;

  @BeforeEach
  void start() throws IOException {
    GetLockResponse response =
        GetLockResponse.newBuilder().setCluster(ClusterRef.newBuilder().setClusterId("c")).build();
    node = new SocketNode().on(Method.GET_LOCK, r -> response);
    Config config = new Config();
    config.callTimeout = HANG_LIMIT;
    config.endpoints.add(node.url().replace(LIVE, "locks.test"));
    config.resolver = name -> {
      List<InetAddress> found = new ArrayList<>();
      for (String address : addresses) {
        found.add(InetAddress.getByName(address));
      }
      lookups.incrementAndGet();
      if (found.isEmpty()) {
        throw new UnknownHostException(name);
      }
      return found;
    };
    client = new ClientImpl(config);
    host = client.core().router.seed.hosts.get(0);
  }

  @AfterEach
  void stop() {
    client.close();
    node.close();
  }

  private List<String> health() {
    return host.nodes().stream().map(n -> (n.address.getAddress().length == 4 ? LIVE : DEAD) + " " + n.reachable)
        .toList();
  }

  @Test
  void eachAddressHasItsOwnHealth() {
    addresses = List.of(DEAD, LIVE);
    client.getLock("a");
    assertEquals(List.of(DEAD + " false", LIVE + " true"), health());
    assertSame(host.nodes().get(1), client.core().router.seed.pick(true, false).node());
  }

  @Test
  void callFollowsAnAddressThatChangesAfterTheFailure() {
    addresses = List.of(DEAD);
    var read = client.getLockAsync("a");
    eventually("the name is resolved again", () -> lookups.get() > 1);
    addresses = List.of(LIVE);
    read.join();
    assertEquals(List.of(LIVE + " true"), health());
  }

  @Test
  void newConnectionsUseTheLastAddressWhileTheResolverFails() throws Exception {
    addresses = List.of(LIVE);
    client.getLock("a");
    addresses = List.of();
    host.onFailure();
    eventually("a lookup has failed", () -> lookups.get() > 1);
    node.restart();
    client.getLock("a");
    assertEquals(List.of(LIVE + " true"), health());
  }

  @Test
  void firstLookupIsRepeated() {
    addresses = List.of();
    var read = client.getLockAsync("a");
    eventually("a lookup has failed", () -> lookups.get() > 0);
    addresses = List.of(LIVE);
    assertEquals(0, read.join().holdersTotal());
  }
}
