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
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.LongSupplier;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

/** Tests election observers and admin calls against a failing fake node. */
class OutageTest {
  private static ClientImpl clientOf(FakeNode node) {
    Config config = new Config();
    config.endpoints.add(node.url());
    config.callTimeout = Duration.ofSeconds(1);
    return new ClientImpl(config);
  }

  @Test
  void observerSurvivesOutage() throws IOException {
    var progress = LockProto.WatchLocksResponse.newBuilder()
        .setKind(LockProto.LockEventKind.LOCK_EVENT_KIND_PROGRESS).build();
    try (FakeNode node = new FakeNode(); ClientImpl client = clientOf(node)) {
      node.on(Method.WATCH_LOCKS, r -> List.of(progress)).on(Method.GET_LOCK, r -> FakeNode.NO_RESPONSE);
      try (var leaders = client.election("boss").observe()) {
        for (int tries = 0; node.requests.stream().noneMatch(r -> r instanceof LockProto.GetLockRequest); tries++) {
          assertTrue(tries < 300, "observer never read the leader");
          assertEquals(Optional.empty(), leaders.next(Duration.ofMillis(100)));
        }
      }
    }
  }

  @Test
  void laggingObserverSkipsEarlierLeaders() throws IOException {
    var events = LongStream.rangeClosed(1, 4).mapToObj(token -> LockProto.WatchLocksResponse.newBuilder()
        .setKind(LockProto.LockEventKind.LOCK_EVENT_KIND_GRANTED).setToken(token)
        .addClaims(TypesProto.Claim.newBuilder().setName("boss")).build()).toList();
    var third = LockProto.GetLockResponse.newBuilder();
    third.getLockBuilder().addHoldersBuilder().setMode(TypesProto.Mode.MODE_EXCLUSIVE).getGrantBuilder().setToken(3);
    try (FakeNode node = new FakeNode(); ClientImpl client = clientOf(node)) {
      node.on(Method.WATCH_LOCKS, r -> events).on(Method.GET_LOCK, r -> third.build());
      LongSupplier reads = () -> node.requests.stream().filter(r -> r instanceof LockProto.GetLockRequest).count();
      try (var leaders = client.election("boss").observe()) {
        assertEquals(3, leaders.next().token());
        for (int tries = 0; tries == 0 || reads.getAsLong() < 2 && tries < 300; tries++) {
          assertEquals(Optional.empty(), leaders.next(Duration.ofMillis(100)));
        }
        assertEquals(2, reads.getAsLong(), "for the first event and the last");
      }
    }
  }

  @Test
  void revokeRetryTreatsNotHolderAsSuccess() throws IOException {
    try (FakeNode node = new FakeNode(); ClientImpl client = clientOf(node)) {
      node.on(Method.REVOKE_GRANT, r -> FakeNode.rejection(node.requests.size() == 1
          ? ErrorReason.ERROR_REASON_OUTCOME_UNKNOWN : ErrorReason.ERROR_REASON_NOT_HOLDER, ""));
      client.admin().revokeGrant("7-1", "");
      assertFails(Reason.NOT_HOLDER, () -> client.admin().revokeGrant("7-1", ""));
    }
  }
}
