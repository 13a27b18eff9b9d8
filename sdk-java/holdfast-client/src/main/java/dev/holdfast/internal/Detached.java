package dev.holdfast.internal;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.NotHolderException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.SessionExpiredException;
import dev.holdfast.info.DetachedGrant;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ReleaseRequest;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.LockProto.RenewRequest;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;

/** Acquires, renews and releases detached grants, which use unary RPCs instead of the client's session. */
final class Detached {
  private final Core core;

  Detached(Core core) {
    this.core = core;
  }

  private static DetachedGrant grantIn(Grant g, long sessionId) {
    return new DetachedGrant(Convert.grantIn(g), sessionId);
  }

  // Acquire.

  private static void check(List<Claim> claims, AcquireOptions o) {
    Acquire.check(claims, o);
    if (o.parent().isPresent()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("parent: a detached grant cannot be nested").field("parent", "not with acquireDetached"));
    }
  }

  DetachedGrant acquire(List<Claim> claims, AcquireOptions o) {
    check(claims, o);
    Acquiring acquiring = core.tracked(new Acquiring(claims, o));
    core.clusterCheck.guard(acquiring.outcome, acquiring::ask);
    return core.await(acquiring, acquiring.label, Acquire.patience(core, o));
  }

  CompletableFuture<DetachedGrant> acquireAsync(List<Claim> claims, AcquireOptions o) {
    try {
      check(claims, o);
    } catch (HoldfastException e) {
      return CompletableFuture.failedFuture(e);
    }
    Acquiring acquiring = core.tracked(new Acquiring(claims, o));
    core.clusterCheck.guard(acquiring.outcome, acquiring::ask);
    Duration patience = Acquire.patience(core, o);
    if (patience != null) {
      Cancellable bound = core.timers.after(Await.nanos(patience), () -> acquiring.leave(
          Reason.UNAVAILABLE.exception(acquiring.label + ": no answer in time")));
      acquiring.outcome.whenComplete((v, e) -> bound.cancel());
    }
    return core.expose(acquiring, acquiring.label, late -> { }); // an unclaimed grant expires with its TTL
  }

  /**
   * A detached acquire. The server cancels a wait when its connection breaks (HF-4.12), so such waits are
   * resubmitted.
   */
  private final class Acquiring implements Waiting<DetachedGrant> {
    private final List<Claim> claims;
    private final AcquireOptions options;
    private final String label;
    private final long begun = core.config.clock.now();
    private final CompletableFuture<DetachedGrant> outcome = new CompletableFuture<>();
    private volatile Cancellable step = Cancellable.NOTHING;
    private int attempts;

    Acquiring(List<Claim> claims, AcquireOptions options) {
      this.claims = claims;
      this.options = options;
      label = Labels.of(claims);
    }

    /** Submits one logical request. Its retries share a nonce. */
    void ask() {
      Duration wait = Acquire.wireWait(options);
      if (attempts > 0 && options.waitLimit().isPresent()) {
        wait = wait.minusNanos(core.config.clock.now() - begun);
        if (wait.isNegative() || wait.isZero()) {
          outcome.completeExceptionally(
              Reason.WAIT_LIMIT_REACHED.exception(label + ": the wait limit has passed"));
          return;
        }
      }
      attempts++;
      AcquireRequest.Builder request = Op.request(claims, options, wait)
          .setNamespace(core.config.namespace)
          .setNonce(options.nonce().isEmpty() ? UUID.randomUUID().toString() : options.nonce());
      options.detachedTtl().ifPresent(ttl -> request.setTtl(Convert.durationOut(ttl)));
      Retrying<AcquireRequest, AcquireResponse> call = Retrying.begin(core.transport, core.timers,
          CallKind.WAIT, Method.ACQUIRE, request.build(), label, 0);
      follow(() -> call.leave(Reason.CANCELLED.exception(label)));
      call.outcome().whenComplete((answer, e) -> {
        if (e != null) {
          outcome.completeExceptionally(e);
        } else {
          answered(answer.message());
        }
      });
    }

    private void answered(AcquireResponse answer) {
      Outcome kind = answer.getOutcome();
      boolean cancelled = kind == Outcome.OUTCOME_CANCELLED
          || kind == Outcome.OUTCOME_WAIT_LIMIT_REACHED && options.waitLimit().isEmpty();
      if (kind == Outcome.OUTCOME_GRANTED) {
        granted(answer);
      } else if (cancelled && options.nonce().isEmpty()) {
        follow(core.timers.after(Backoff.after(attempts), this::ask));
      } else {
        outcome.completeExceptionally(Outcomes.refusal(label, answer));
      }
    }

    private void granted(AcquireResponse answer) {
      if (answer.getEnded() == EndReason.END_REASON_UNSPECIFIED) {
        outcome.complete(grantIn(answer.getGrant(), answer.getSessionId()));
        return;
      }
      outcome.completeExceptionally(Reason.NOT_HOLDER.exception(new Details()
          .ended(Convert.endReasonIn(answer.getEnded()))
          .message(label + " was granted to this nonce before and has ended")
          .hint("acquire with another nonce")));
    }

    private void follow(Cancellable begun) {
      step = begun;
      if (outcome.isDone()) {
        begun.cancel();
      }
    }

    @Override
    public CompletableFuture<DetachedGrant> outcome() {
      return outcome;
    }

    @Override
    public void leave(HoldfastException why) {
      if (outcome.completeExceptionally(why)) {
        step.cancel();
      }
    }
  }

  /** A parsed {@link DetachedGrant#ref}. */
  record Ref(long grantId, long sessionId) {
    static Ref parse(String ref) {
      if (ref.matches("[1-9][0-9]*-[1-9][0-9]*")) {
        String[] parts = ref.split("-", 2);
        BigInteger grant = new BigInteger(parts[0]);
        BigInteger session = new BigInteger(parts[1]);
        if (grant.max(session).bitLength() < Long.SIZE) {
          return new Ref(grant.longValue(), session.longValue());
        }
      }
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("ref: \"" + ref + "\" is not of the form GRANT-SESSION").field("ref", "GRANT-SESSION")
          .hint("a grant ID alone is not enough; use the reference of the handle or detached grant"));
    }
  }

  // Renew.

  private Waiting<Calls.Answer<RenewResponse>> renewing(Ref ref) {
    RenewRequest request = RenewRequest.newBuilder().setGrantId(ref.grantId()).setSessionId(ref.sessionId())
        .setNamespace(core.config.namespace).build();
    return core.call(CallKind.DETACHED, Method.RENEW, request, "renew grant " + ref.grantId());
  }

  DetachedGrant renew(String text) {
    Ref ref = Ref.parse(text);
    return grantIn(core.await(renewing(ref), "renew grant " + text, null).message().getGrant(), ref.sessionId());
  }

  CompletableFuture<DetachedGrant> renewAsync(String text) {
    Ref ref;
    try {
      ref = Ref.parse(text);
    } catch (HoldfastException e) {
      return CompletableFuture.failedFuture(e);
    }
    return Reads.mapped(core.expose(renewing(ref), "renew grant " + text, late -> { }),
        answer -> grantIn(answer.message().getGrant(), ref.sessionId()));
  }

  // Release.

  int release(String text) {
    CompletableFuture<Integer> released = releasing(Ref.parse(text));
    Await.uninterrupted(released, releasePatience(), () -> CallErrors.late(
        "release grant " + text + ": no answer in time", core.transport.lastError()));
    return released.join();
  }

  CompletableFuture<Integer> releaseAsync(String text) {
    Ref ref;
    try {
      ref = Ref.parse(text);
    } catch (HoldfastException e) {
      return CompletableFuture.failedFuture(e);
    }
    CompletableFuture<Integer> out = new CompletableFuture<>();
    releasing(ref).whenComplete((depth, e) -> core.execute(() -> {
      if (e == null) {
        out.complete(depth);
      } else {
        out.completeExceptionally(e);
      }
    }));
    return out;
  }

  private long releasePatience() {
    return Math.max(Client.RELEASE_GRACE, core.callTimeout());
  }

  private CompletableFuture<Integer> releasing(Ref ref) {
    // No client tracks the request IDs of an implicit session, so pick a random one. The acquire used ID 1.
    long requestId = ThreadLocalRandom.current().nextLong(1L << 32, 1L << 62);
    ReleaseRequest request = ReleaseRequest.newBuilder().setGrantId(ref.grantId()).setSessionId(ref.sessionId())
        .setNamespace(core.config.namespace).setRequestId(requestId).build();
    Retrying<ReleaseRequest, ReleaseResponse> call = core.begin(CallKind.DETACHED, Method.RELEASE, request,
        "release grant " + ref.grantId(), releasePatience());
    CompletableFuture<Integer> released = new CompletableFuture<>();
    call.outcome().whenComplete((answer, e) -> {
      boolean gone = e instanceof NotHolderException || e instanceof SessionExpiredException;
      if (e == null) {
        released.complete(answer.message().getDepth());
      } else if (gone && call.repeated()) {
        released.complete(0);
      } else {
        released.completeExceptionally(e);
      }
    });
    return released;
  }
}
