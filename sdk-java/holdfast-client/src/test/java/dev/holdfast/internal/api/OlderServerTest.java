package dev.holdfast.internal.api;

import static dev.holdfast.TestServer.assertReason;
import static dev.holdfast.internal.session.Fakes.granted;
import static dev.holdfast.internal.session.Fakes.results;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.gen.LockProto.OperationResult;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.TypesProto.Claim;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.session.Fakes.SessionFixture;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.Test;

/** Tests responses that leave out what a request asked for, as those of an older server do. */
class OlderServerTest {
  private final SessionFixture fixture = new SessionFixture();
  private final ClientCore core = fixture.core(Runnable::run);

  private void respond(OperationResult result) {
    fixture.time.runDue();
    fixture.server.respondToBatch(request -> results(result));
  }

  private void grant(Claim.Builder claim) {
    respond(granted(Grant.newBuilder().setId(5).setToken(5).setDepth(1).addClaims(claim.setName("a")), 2));
  }

  private static String failure(Reason reason, CompletableFuture<?> call) {
    assertTrue(call.isDone());
    return assertReason(reason, assertThrows(CompletionException.class, call::join).getCause()).getMessage();
  }

  private void assertReleased() {
    fixture.time.runDue();
    assertEquals(5, fixture.server.batches.get(1).getOperations(0).getRelease().getGrantId());
  }

  @Test
  void grantWithoutSlotsIsReleased() {
    CompletableFuture<?> item = new PoolImpl<>(core, "a", List.of("x", "y")).acquireAsync();
    grant(Claim.newBuilder().setPermits(2).setTake(1));
    assertTrue(failure(Reason.INTERNAL, item).contains("numbered permits"));
    assertReleased();
  }

  @Test
  void slotOutsideTheListIsReleased() {
    CompletableFuture<?> item = new PoolImpl<>(core, "a", List.of("x", "y")).acquireAsync();
    grant(Claim.newBuilder().setPermits(3).setTake(1).setNumbered(true).addSlots(2));
    failure(Reason.PERMITS_MISMATCH, item);
    assertReleased();
  }

  @Test
  void ignoredProclamationFails() {
    Election election = new ElectionImpl(null, core, "a", AcquireOptions.defaults());
    CompletableFuture<Handle> won = election.campaignAsync("one");
    grant(Claim.newBuilder());
    CompletableFuture<Void> proclaimed = election.proclaimAsync("two");
    respond(OperationResult.newBuilder().setRenew(RenewResponse.getDefaultInstance()).build());
    assertTrue(failure(Reason.INTERNAL, proclaimed).contains("metadata"));
    assertTrue(won.join().isHeld());
  }
}
