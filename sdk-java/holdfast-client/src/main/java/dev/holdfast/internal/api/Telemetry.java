package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Log;
import dev.holdfast.internal.common.TraceContext;
import dev.holdfast.internal.session.Hold;
import java.util.List;
import java.util.concurrent.CompletionStage;
import java.util.function.Supplier;

/** Instrumentation hooks that isolate the client from the optional OpenTelemetry dependency. */
interface Telemetry {
  /** Records the outcome of one acquire. The default methods record nothing. */
  interface AcquireSpan {
    AcquireSpan NONE = new AcquireSpan() { };

    default TraceContext trace() {
      return TraceContext.NONE;
    }

    default void granted(long token) {}

    default void failed(Reason reason) {}

    /** Starts a span with the same parent as this one, even if the grant arrives on another thread. */
    default HoldSpan startHold(Hold hold, Supplier<CompletionStage<LostReason>> loss) {
      return HoldSpan.NONE;
    }
  }

  /** The trace context of a handle's operations, and a hook that records its release. */
  record HoldSpan(TraceContext trace, Runnable onRelease) {
    static final HoldSpan NONE = new HoldSpan(TraceContext.NONE, () -> { });
  }

  /** A no-op implementation. */
  Telemetry NONE = new Telemetry() {
    @Override
    public AcquireSpan startAcquire(List<Claim> claims) {
      return AcquireSpan.NONE;
    }

    @Override
    public void lost(LostReason reason) {}
  };

  AcquireSpan startAcquire(List<Claim> claims);

  void lost(LostReason reason);

  default void cacheHit() {}

  default void cacheRecall() {}

  /** Runs a hook on a path that must continue if it throws, such as a release or a loss. */
  static void report(Runnable hook) {
    try {
      hook.run();
    } catch (RuntimeException e) {
      Log.async(System.Logger.Level.WARNING, "telemetry failed", e);
    }
  }

  /** Returns the OpenTelemetry hooks, or {@link #NONE} if that library is absent. */
  static Telemetry of(Config config) {
    try {
      return OpenTelemetryHooks.of(config.platform, config.openTelemetry, config.traceLockNames);
    } catch (NoClassDefFoundError e) {
      return NONE;
    }
  }
}
