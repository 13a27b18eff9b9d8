package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertFails;
import static dev.holdfast.internal.session.Fakes.MS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.InvalidArgumentException;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.LockProto.GetLockResponse;
import dev.holdfast.internal.gen.TypesProto.ClusterRef;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.FakeNode;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.simulation.Simulator;
import io.grpc.Status;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests unusual environments and inputs: proxies, IPv6, extreme arguments, newer servers and system suspend. */
class EdgeCaseTest {
  @RegisterExtension final Simulator sim = new Simulator();

  /** HF-11.7: a proxy in front of one node may reject calls that other nodes accept. */
  @ParameterizedTest
  @EnumSource(names = {"UNIMPLEMENTED", "PERMISSION_DENIED", "UNAUTHENTICATED"})
  void rejectedCallSwitchesEndpoint(Status.Code code) throws Exception {
    try (FakeNode one = sim.node(); FakeNode two = sim.node();
        HoldfastClient client = new ClientImpl(sim.config(one, two))) {
      one.on(Method.GET_LOCK, r -> code.toStatus().asRuntimeException());
      ClusterRef hintToFirst = ClusterRef.newBuilder().setClusterId("c").setEpoch(1).setLeader(one.url()).build();
      two.on(Method.GET_LOCK, r -> GetLockResponse.newBuilder().setCluster(hintToFirst).build());
      assertThrows(HoldfastException.class, () -> client.getLock("a"));
      assertEquals(0, client.getLock("a").holdersTotal());
      assertEquals(0, client.getLock("a").holdersTotal());
    }
  }

  /** HF-11.7. */
  @Test
  void rejectedStreamSwitchesEndpoint() throws Exception {
    try (FakeNode one = sim.node(); FakeNode two = sim.node();
        HoldfastClient client = new ClientImpl(sim.config(one, two));
        var watch = client.watch("")) {
      two.on(Method.GET_LOCK, r -> GetLockResponse.getDefaultInstance());
      assertThrows(HoldfastException.class, watch::next);
      assertEquals(0, client.getLock("a").holdersTotal());
    }
  }

  /**
   * An unpaired surrogate would lock a different name, and a proxy's rejection of a huge request could look
   * retryable.
   */
  @Test
  void unsendableRequestsAreRejectedLocally() {
    try (HoldfastClient client = Holdfast.connect("127.0.0.1:1")) {
      String half = "a" + Character.highSurrogate(0x1F600);
      AcquireOptions huge = AcquireOptions.defaults().metadata("x".repeat(1 << 20));
      assertFails(Reason.INVALID_NAME, () -> client.lock(half).acquire());
      assertThrows(InvalidArgumentException.class, () -> client.lock("a").acquire(huge));
    }
  }

  @Test
  void extremeCallTimeoutsAreNormalized() throws Exception {
    for (Duration timeout : new Duration[] {Duration.ZERO, ChronoUnit.FOREVER.getDuration()}) {
      try (ClientImpl client = (ClientImpl) Holdfast.builder().endpoints("127.0.0.1:1").callTimeout(timeout).build()) {
        assertTrue(client.core().callTimeout() > 0);
      }
    }
    assertThrows(InvalidArgumentException.class,
        Holdfast.builder().endpoints("127.0.0.1:1").callTimeout(Duration.ofSeconds(-1))::build);
  }

  /** Retrying forever would block all later operations. */
  @Test
  void unknownErrorReasonIsNotRetried() {
    assertFalse(CallErrors.fromProto(ErrorsProto.Error.newBuilder().setReasonValue(999).build()).retryable());
  }

  /** HF-11.1: after a suspend, the renewal timer would otherwise fire later than the session's deadline. */
  @Test
  void sessionRenewsPromptlyAfterSuspend() {
    SessionFixture env = new SessionFixture();
    env.time.suspend(22_000 * MS);
    env.time.advance(1000 * MS);
    assertTrue(env.server.hasPending(Method.RENEW_SESSION));
  }
}
