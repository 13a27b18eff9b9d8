package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.session.Hold;
import java.util.List;
import java.util.concurrent.CompletionStage;

/** Instrumentation hooks that isolate the client from the optional OpenTelemetry dependency. */
interface Telemetry {
  /** Records the outcome of one acquire. */
  interface AcquireSpan {
    void granted(long token);

    void failed(Reason reason);
  }

  /** Records the release of one handle. */
  @FunctionalInterface
  interface HoldSpan {
    void released(long nanos);
  }

  /** A no-op implementation. */
  Telemetry NONE = new Telemetry() {
    private static final AcquireSpan NOOP = new AcquireSpan() {
      @Override
      public void granted(long token) {}

      @Override
      public void failed(Reason reason) {}
    };

    @Override
    public AcquireSpan startAcquire(List<Claim> claims) {
      return NOOP;
    }

    @Override
    public HoldSpan startHold(Hold hold, CompletionStage<LostReason> loss) {
      return nanos -> { };
    }

    @Override
    public void lost(LostReason reason) {}
  };

  AcquireSpan startAcquire(List<Claim> claims);

  HoldSpan startHold(Hold hold, CompletionStage<LostReason> loss);

  void lost(LostReason reason);

  /** Returns the OpenTelemetry hooks, or {@link #NONE} if that library is absent. */
  static Telemetry of(Config config) {
    try {
      return OpenTelemetryHooks.of(config.openTelemetry);
    } catch (NoClassDefFoundError e) {
      return NONE;
    }
  }
}
