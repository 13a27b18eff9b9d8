package dev.holdfast.internal;

import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import java.util.List;
import java.util.concurrent.CompletionStage;

/** Instrumentation hooks that isolate the client from the optional OpenTelemetry dependency. */
interface Telemetry {
  /** Records the outcome of one acquire. */
  interface Acquiring {
    void granted(long token);

    void refused(Reason reason);
  }

  /** Records the release of one handle. */
  @FunctionalInterface
  interface Held {
    void released(long nanos);
  }

  /** A no-op implementation. */
  Telemetry NONE = new Telemetry() {
    private static final Acquiring NOTHING = new Acquiring() {
      @Override
      public void granted(long token) {}

      @Override
      public void refused(Reason reason) {}
    };

    @Override
    public Acquiring acquiring(List<Claim> claims) {
      return NOTHING;
    }

    @Override
    public Held held(Hold hold, CompletionStage<LostReason> loss) {
      return nanos -> { };
    }

    @Override
    public void lost(LostReason reason) {}
  };

  Acquiring acquiring(List<Claim> claims);

  Held held(Hold hold, CompletionStage<LostReason> loss);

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
