package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.gen.ErrorsProto.ErrorReason;
import dev.holdfast.internal.gen.LockProto;
import dev.holdfast.internal.gen.TypesProto;
import dev.holdfast.internal.transport.FakeNode;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.simulation.Simulator;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.LongSupplier;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** Tests election observers and admin calls against a failing fake node. */
class OutageTest {
  @RegisterExtension final Simulator sim = new Simulator();

  private ClientImpl clientOf(FakeNode node) {
    Config config = sim.config(node);
    config.callTimeout = Duration.ofSeconds(1);
    return new ClientImpl(config);
  }

  @Test
  void observerSurvivesOutage() {
    var progress = LockProto.WatchLocksResponse.newBuilder()
        .setKind(LockProto.LockEventKind.LOCK_EVENT_KIND_PROGRESS).build();
    try (FakeNode node = sim.node(); ClientImpl client = clientOf(node)) {
      node.on(Method.WATCH_LOCKS, r -> List.of(progress)).on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
      try (var leaders = client.election("boss").observe()) {
        assertEquals(Optional.empty(), leaders.next(Duration.ofMillis(100)));
        assertTrue(node.requests.stream().anyMatch(r -> r instanceof LockProto.GetLockRequest));
      }
    }
  }

  @Test
  void observerReportsNoVacancyBeforeTheFirstLeader() {
    var progress = LockProto.WatchLocksResponse.newBuilder()
        .setKind(LockProto.LockEventKind.LOCK_EVENT_KIND_PROGRESS).build();
    try (FakeNode node = sim.node(); ClientImpl client = clientOf(node)) {
      node.on(Method.WATCH_LOCKS, r -> List.of(progress))
          .on(Method.GET_LOCK, r -> LockProto.GetLockResponse.getDefaultInstance());
      assertEquals(Optional.empty(), client.election("boss").observe().next(Duration.ofSeconds(1)));
      assertEquals(2, node.requests.size(), "the watch and one read");
    }
  }

  @Test
  void laggingObserverSkipsEarlierLeaders() {
    var events = LongStream.rangeClosed(1, 4).mapToObj(token -> LockProto.WatchLocksResponse.newBuilder()
        .setKind(LockProto.LockEventKind.LOCK_EVENT_KIND_GRANTED).setToken(token)
        .addClaims(TypesProto.Claim.newBuilder().setName("boss")).build()).toList();
    var third = LockProto.GetLockResponse.newBuilder();
    third.getLockBuilder().addHoldersBuilder().setMode(TypesProto.Mode.MODE_EXCLUSIVE).getGrantBuilder().setToken(3);
    try (FakeNode node = sim.node(); ClientImpl client = clientOf(node)) {
      node.on(Method.WATCH_LOCKS, r -> events).on(Method.GET_LOCK, r -> third.build());
      LongSupplier reads = () -> node.requests.stream().filter(r -> r instanceof LockProto.GetLockRequest).count();
      try (var leaders = client.election("boss").observe()) {
        assertEquals(3, leaders.next().token());
        assertEquals(Optional.empty(), leaders.next(Duration.ofSeconds(1)));
        assertEquals(2, reads.getAsLong(), "for the first event and the last");
      }
    }
  }

  @Test
  void revokeRetryTreatsNotHolderAsSuccess() {
    try (FakeNode node = sim.node(); ClientImpl client = clientOf(node)) {
      node.on(Method.REVOKE_GRANT, r -> FakeNode.rejection(node.requests.size() == 1
          ? ErrorReason.ERROR_REASON_OUTCOME_UNKNOWN : ErrorReason.ERROR_REASON_NOT_HOLDER, ""));
      client.admin().revokeGrant("7-1", "");
      assertFails(Reason.NOT_HOLDER, () -> client.admin().revokeGrant("7-1", ""));
    }
  }
}
