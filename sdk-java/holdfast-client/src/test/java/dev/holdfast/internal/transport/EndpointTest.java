package dev.holdfast.internal.transport;

import static dev.holdfast.internal.common.Vectors.number;
import static dev.holdfast.internal.common.Vectors.text;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.gson.JsonObject;
import dev.holdfast.Holdfast;
import dev.holdfast.TestServer;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.LockEvent;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Resolver;
import dev.holdfast.internal.common.Vectors;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.LockProto.LockEventKind;
import dev.holdfast.internal.gen.LockProto.WatchLocksResponse;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import javax.net.ssl.SNIHostName;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the syntax of endpoints, and calls to unusual ones (HF-11.34). */
class EndpointTest {
  @Test
  void sharedVectors() {
    for (JsonObject vector : Vectors.list("endpoints.json", "endpoints")) {
      String text = text(vector, "text");
      if (vector.get("valid").getAsBoolean()) {
        String host = text(vector, "host");
        assertEquals(new Endpoint(text(vector, "scheme").equals("https"), host.contains(":") ? "[" + host + "]" : host,
            (int) number(vector, "port"), text(vector, "prefix")), Endpoint.parse(text), text);
      } else {
        HoldfastException error = assertThrows(HoldfastException.class, () -> Holdfast.connect(text), text);
        assertEquals(Reason.INVALID_ARGUMENT, error.reason(), text);
        assertEquals("endpoints", error.field(), text);
        assertFalse(error.getMessage().contains("secret"), error.getMessage());
      }
    }
  }

  /** Such a name would be resolved, and could receive a token in plaintext (HF-11.14). */
  @Test
  void nameThatResemblesLoopbackAddressIsNotLoopback() {
    assertTrue(Endpoint.parse("127.0.10.255").loopback());
    assertFalse(Endpoint.parse("127.0.0.256").loopback());
  }

  @Tag("e2e")
  @ParameterizedTest
  @ValueSource(strings = {"shop_holdfast_1", "holdfast.1.9xk2m4q7", "holdfast.svc.", "[2001:db8::1]"})
  void callReachesHost(String host) throws Exception {
    try (FakeNode node = new SocketNode().on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance())) {
      Status status = call(node.url().replace("127.0.0.1", host), name -> {
        assertEquals(host, name);
        return List.of(InetAddress.getByName("127.0.0.1"));
      });
      assertTrue(status.isOk(), status.toString());
    }
  }

  @Tag("e2e")
  @Test
  void unknownHostIsUnavailable() throws Exception {
    Status status = call("no_such_host:1", name -> {
      throw new UnknownHostException(name);
    });
    assertEquals(Status.Code.UNAVAILABLE, status.getCode());
    assertEquals("no_such_host", status.getCause().getMessage());
  }

  @Test
  void certificateIsVerifiedAgainstHostWithoutPort() {
    Node node = new Transport(new Config(), null).node(Endpoint.parse("https://holdfast.1.9xk2m4q7:7480"));
    ManagedChannel channel = node.channel(true, 0);
    assertEquals("holdfast.1.9xk2m4q7", channel.authority());
    node.close();
  }

  /** The JDK's host name verification begins by constructing an SNIHostName. */
  @Test
  void tlsErrorExplainsUnderscore() {
    Exception cause = assertThrows(IllegalArgumentException.class, () -> new SNIHostName("shop_holdfast_1"));
    Failure failure =
        CallErrors.of(Status.UNAVAILABLE.withCause(cause), new Metadata(), Endpoint.parse("https://shop_holdfast_1"));
    assertTrue(failure.error().getMessage().contains("underscore"), failure.error().getMessage());
  }

  @Tag("e2e")
  @Test
  void callsStreamsAndLeaderAddressesUseTheirPrefix() throws Exception {
    try (FakeNode follower = new SocketNode("a/b/"); FakeNode leader = new SocketNode("c/");
        var client = TestServer.realTime(follower.url() + "/a/b/").build()) {
      follower.on(Method.GET_LOCK, r -> FakeNode.rejection(ErrorReason.ERROR_REASON_NOT_LEADER, leader.url() + "/c"));
      leader.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance()).on(Method.WATCH_LOCKS,
          r -> List.of(WatchLocksResponse.newBuilder().setKind(LockEventKind.LOCK_EVENT_KIND_PROGRESS).build()));
      assertEquals(0, client.getLock("x").holdersTotal());
      try (var watch = client.watch("")) {
        assertEquals(LockEvent.Kind.PROGRESS, watch.next().kind());
      }
    }
  }

  /** HF-11.32. */
  @Test
  void redirectsAcceptGeneratedHostNames() {
    Config config = new Config();
    config.trustedHosts = List.of("shop_holdfast_1", "*.9xk2m4q7");
    RedirectPolicy policy = new RedirectPolicy(config, false);
    assertNull(policy.refusal("http://Shop_Holdfast_1:7480/locks", false));
    assertNull(policy.refusal("http://holdfast.1.9xk2m4q7:7480", false));
    assertEquals("http://shop_holdfast_2 is not a trusted host", policy.refusal("http://shop_holdfast_2", false));
  }

  private static Status call(String endpoint, Resolver resolver) throws Exception {
    Config config = new Config();
    config.resolver = resolver;
    Node node = new Transport(config, null).node(Endpoint.parse(endpoint));
    ManagedChannel channel = node.channel(true, 0);
    try {
      CompletableFuture<Status> closed = new CompletableFuture<>();
      var call = channel.newCall(Method.GET_LOCK.descriptor(), CallOptions.DEFAULT);
      call.start(new ClientCall.Listener<>() {
        @Override
        public void onClose(Status status, Metadata trailers) {
          closed.complete(status);
        }
      }, new Metadata());
      call.request(1);
      call.sendMessage(GetLockRequest.getDefaultInstance());
      call.halfClose();
      return closed.get();
    } finally {
      node.close();
    }
  }
}
