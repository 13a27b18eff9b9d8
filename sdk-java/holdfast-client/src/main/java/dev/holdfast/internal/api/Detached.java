package dev.holdfast.internal.api;

import dev.holdfast.AcquireOptions;
import dev.holdfast.Claim;
import dev.holdfast.DetachedOptions;
import dev.holdfast.Lockable;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.DetachedGrant;
import dev.holdfast.internal.common.Cancellable;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.PendingCall;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.AcquireRequest;
import dev.holdfast.internal.gen.LockProto.AcquireResponse;
import dev.holdfast.internal.gen.LockProto.ReleaseRequest;
import dev.holdfast.internal.gen.LockProto.ReleaseResponse;
import dev.holdfast.internal.gen.LockProto.RenewRequest;
import dev.holdfast.internal.gen.LockProto.RenewResponse;
import dev.holdfast.internal.gen.TypesProto.EndReason;
import dev.holdfast.internal.gen.TypesProto.Grant;
import dev.holdfast.internal.gen.TypesProto.Outcome;
import dev.holdfast.internal.session.Op;
import dev.holdfast.internal.session.Outcomes;
import dev.holdfast.internal.transport.Backoff;
import dev.holdfast.internal.transport.CallErrors;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Method;
import dev.holdfast.internal.transport.RetryingCall;
import dev.holdfast.internal.transport.RpcClient;
import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/** Acquires, renews and releases detached grants, which use unary RPCs instead of the client's session. */
final class Detached {
  private final ClientCore core;

  Detached(ClientCore core) {
    this.core = core;
  }

  private static DetachedGrant toDetachedGrant(Grant g, long sessionId) {
    return new DetachedGrant(ProtoConv.toGrantInfo(g), sessionId);
  }

  // Acquire.

  private DetachedAcquire start(Lockable lock, DetachedOptions o) {
    if (lock.options().cached(false) != AcquireOptions.defaults()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details().field("lock", "no options")
          .message("lock: a detached acquire cannot use the options of the lock").hint("pass DetachedOptions"));
    }
    AcquireCall.validate(lock.claims(), o.acquireOptions());
    DetachedAcquire acquiring = core.track(new DetachedAcquire(lock.claims(), o));
    core.clusterCheck.guard(acquiring.outcome, acquiring::submit);
    return acquiring;
  }

  DetachedGrant acquire(Lockable lock, DetachedOptions o) {
    DetachedAcquire acquiring = start(lock, o);
    return core.await(acquiring, acquiring.label, AcquireCall.clientTimeout(core, acquiring.options.waitLimit()));
  }

  CompletableFuture<DetachedGrant> acquireAsync(Lockable lock, DetachedOptions o) {
    try {
      DetachedAcquire acquiring = start(lock, o);
      core.withTimeout(acquiring, acquiring.label, AcquireCall.clientTimeout(core, acquiring.options.waitLimit()));
      return core.toFuture(acquiring, acquiring.label, late -> { }); // an unclaimed grant expires with its TTL
    } catch (HoldfastException e) {
      return CompletableFuture.failedFuture(e);
    }
  }

  /**
   * A detached acquire. The server cancels a wait when its connection breaks (HF-4.12), so such waits are
   * resubmitted.
   */
  private final class DetachedAcquire implements PendingCall<DetachedGrant> {
    private final List<Claim> claims;
    private final DetachedOptions detached;
    private final AcquireOptions options;
    private final String label;
    private final long startedAt = core.config.clock.now();
    private final CompletableFuture<DetachedGrant> outcome = new CompletableFuture<>();
    private volatile Cancellable currentStep = Cancellable.NOOP;
    private volatile RetryingCall<?, ?> unsettled; // the request whose outcome is not known yet, or null
    private int attempts;

    DetachedAcquire(List<Claim> claims, DetachedOptions detached) {
      this.claims = claims;
      this.detached = detached;
      AcquireOptions options = detached.acquireOptions();
      // With the caller's nonce, another process must be able to send the same request (HF-11.19).
      boolean useClientMetadata = options.metadata().isEmpty() && detached.nonce().isEmpty();
      this.options = useClientMetadata ? options.metadata(core.config.metadata) : options;
      label = Labels.of(claims);
    }

    /** Submits one logical request. Its retries share a nonce. */
    void submit() {
      if (outcome.isDone()) {
        return;
      }
      Duration wait = AcquireCall.serverWait(options);
      if (attempts > 0 && options.waitLimit().isPresent()) {
        wait = wait.minusNanos(core.config.clock.now() - startedAt);
        if (wait.isNegative() || wait.isZero()) { // the server has not said that the lock is held
          outcome.completeExceptionally(
              Reason.UNAVAILABLE.exception(label + ": the wait was interrupted, and its limit has passed"));
          return;
        }
      }
      attempts++;
      AcquireRequest.Builder request = Op.request(claims, options, wait)
          .setNamespace(core.config.namespace)
          .setNonce(detached.nonce().isEmpty() ? UUID.randomUUID().toString() : detached.nonce());
      detached.ttl().ifPresent(ttl -> request.setTtl(ProtoConv.toProto(ttl)));
      RetryingCall<AcquireRequest, AcquireResponse> call = RetryingCall.start(core.router, core.timers,
          CallKind.WAIT, Method.ACQUIRE, request.build(), label, 0, this::chargeBackoff);
      unsettled = call;
      setCurrentStep(() -> call.abort(Reason.CANCELLED.exception(label)));
      call.outcome().whenComplete((response, e) -> {
        if (AcquireCall.endedByMove(e) && detached.nonce().isEmpty()) {
          setCurrentStep(core.timers.schedule(Backoff.after(core.timers.random(), attempts), this::submit));
        } else if (e != null) {
          outcome.completeExceptionally(e);
        } else {
          onResponse(response.message());
        }
      });
    }

    /** Counts backoffs against the wait limit, unless the caller's nonce must identify the same request (HF-7.1). */
    private AcquireRequest chargeBackoff(AcquireRequest request) {
      if (!detached.nonce().isEmpty()) {
        return request;
      }
      Duration rest = AcquireCall.remainingWait(options, core.config.clock.now() - startedAt);
      return request.toBuilder().setWait(ProtoConv.toProto(rest)).build();
    }

    private void onResponse(AcquireResponse response) {
      Outcome kind = response.getOutcome();
      boolean cancelled = kind == Outcome.OUTCOME_CANCELLED || response.getEnded() == EndReason.END_REASON_MOVED
          || AcquireCall.reachedWaitLimit(ProtoConv.toReason(kind)) && options.waitLimit().isEmpty();
      if (kind == Outcome.OUTCOME_GRANTED) {
        onGranted(response);
      } else if (cancelled && detached.nonce().isEmpty()) {
        unsettled = null;
        setCurrentStep(core.timers.schedule(Backoff.after(core.timers.random(), attempts), this::submit));
      } else {
        outcome.completeExceptionally(Outcomes.toError(label, response));
      }
    }

    private void onGranted(AcquireResponse response) {
      if (response.getEnded() == EndReason.END_REASON_UNSPECIFIED) {
        deliver(toDetachedGrant(response.getGrant(), response.getSessionId()));
        return;
      }
      outcome.completeExceptionally(Reason.NOT_HOLDER.exception(new Details()
          .ended(ProtoConv.toEndReason(response.getEnded()))
          .message(label + ": the grant for this nonce has already ended")
          .hint("acquire with another nonce")));
    }

    private void deliver(DetachedGrant granted) {
      HoldfastException error = Slots.verify(claims, granted.grant().claims());
      if (error == null) {
        outcome.complete(granted);
      } else {
        startRelease(new Ref(granted.grant().id(), granted.sessionId())).outcome()
            .whenComplete((released, e) -> outcome.completeExceptionally(error));
      }
    }

    private void setCurrentStep(Cancellable step) {
      currentStep = step;
      if (outcome.isDone()) {
        step.cancel();
      }
    }

    @Override
    public CompletableFuture<DetachedGrant> outcome() {
      return outcome;
    }

    @Override
    public void abort(HoldfastException error) {
      RetryingCall<?, ?> call = unsettled;
      if (outcome.completeExceptionally(call == null ? error : call.stop(error))) {
        currentStep.cancel();
      }
    }

    @Override
    public boolean continuesWhileClosing() {
      return false;
    }
  }

  /** A parsed {@link DetachedGrant#ref}. */
  record Ref(long grantId, long sessionId) {
    static Ref parse(String text) {
      String ref = text.strip();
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

  PendingCall<RpcClient.Response<RenewResponse>> startRenew(Ref ref) {
    RenewRequest request = RenewRequest.newBuilder().setGrantId(ref.grantId()).setSessionId(ref.sessionId())
        .setNamespace(core.config.namespace).build();
    return core.call(CallKind.DETACHED, Method.RENEW, request, "renew grant " + ref.grantId());
  }

  DetachedGrant renew(String text) {
    Ref ref = Ref.parse(text);
    RenewResponse renewed = core.await(startRenew(ref), "renew grant " + text, null).message();
    rejectCached(renewed);
    return toDetachedGrant(renewed.getGrant(), ref.sessionId());
  }

  /** Throws if a renewal by reference shows a grant that its holder may have reused (HF-32.18). */
  static void rejectCached(RenewResponse renewed) {
    if (renewed.getWasCached()) {
      throw Reason.INVALID_ARGUMENT.exception(new Details()
          .message("ref: grant " + renewed.getGrant().getId() + " is cached, so its reference may name an earlier use")
          .field("ref", "no cached grant")
          .hint("acquire that lock without the cached option, if it has to be used by its reference"));
    }
  }

  // Release.

  int release(String text) {
    RetryingCall<ReleaseRequest, ReleaseResponse> call = startRelease(Ref.parse(text));
    CompletableFuture<Integer> released = remainingDepth(call);
    Await.uninterruptibly(core.platform, released, releaseTimeout(), () -> call.stop(CallErrors.timeout(
        "release grant " + text + ": timed out", core.router.lastError())));
    return released.join();
  }

  /** Reports whether a removal failed because its target had already ended. */
  static boolean isGone(Throwable e) {
    return e instanceof HoldfastException known
        && (known.reason() == Reason.NOT_HOLDER || known.reason() == Reason.SESSION_EXPIRED);
  }

  private long releaseTimeout() {
    return Math.max(Config.RELEASE_GRACE, core.callTimeout());
  }

  private RetryingCall<ReleaseRequest, ReleaseResponse> startRelease(Ref ref) {
    // No client tracks the request IDs of an implicit session, so pick a random one. The acquire used ID 1.
    long requestId = core.timers.random().nextLong(1L << 32, 1L << 62);
    ReleaseRequest request = ReleaseRequest.newBuilder().setGrantId(ref.grantId()).setSessionId(ref.sessionId())
        .setNamespace(core.config.namespace).setRequestId(requestId).setRefuseCached(true).build();
    return core.start(CallKind.DETACHED, Method.RELEASE, request, "release grant " + ref.grantId(), releaseTimeout());
  }

  private static CompletableFuture<Integer> remainingDepth(RetryingCall<ReleaseRequest, ReleaseResponse> call) {
    CompletableFuture<Integer> released = new CompletableFuture<>();
    call.outcome().whenComplete((response, e) -> {
      if (e == null) {
        released.complete(response.message().getDepth());
      } else if (isGone(e) && call.mayHaveTakenEffect()) {
        released.complete(0);
      } else {
        released.completeExceptionally(e);
      }
    });
    return released;
  }
}
