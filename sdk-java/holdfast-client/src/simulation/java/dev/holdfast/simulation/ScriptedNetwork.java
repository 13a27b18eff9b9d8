package dev.holdfast.simulation;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.common.Network;
import dev.holdfast.internal.common.Timers;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.ManagedChannel;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.net.InetAddress;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** A network in a {@link Simulation}. It passes every request to a script, and its connections open at once. */
public final class ScriptedNetwork implements Network {
  private final Simulation simulation;
  private final Consumer<ScriptedCall<?, ?>> script;
  private final Timers eventLoop;

  /** The script must not block. It may respond to a call at once, later or never. */
  public ScriptedNetwork(Simulation simulation, Consumer<ScriptedCall<?, ?>> script) {
    this.simulation = simulation;
    this.script = script;
    eventLoop = simulation.newTimers();
  }

  /** Returns the default options, but for this network and its simulation. Every name has one address. */
  public Config config() {
    Config config = new Config();
    config.platform = simulation;
    config.clock = simulation::nanoTime;
    config.network = this;
    config.resolver = host -> List.of(InetAddress.getLoopbackAddress());
    return config;
  }

  @Override
  public ManagedChannel dial(String url) {
    return new Connection(url);
  }

  /** The channel of one or more calls. */
  public final class Connection extends ManagedChannel {
    /** The base URL that the client dialed. */
    public final String url;
    final Set<ScriptedCall<?, ?>> calls = new LinkedHashSet<>(); // started and not ended
    private boolean shutdown;

    private Connection(String url) {
      this.url = url;
    }

    @Override
    public <Q, A> ClientCall<Q, A> newCall(MethodDescriptor<Q, A> method, CallOptions options) {
      return new ScriptedCall<>(this, method, options, eventLoop, script);
    }

    @Override
    public String authority() {
      return url.split("/")[2];
    }

    @Override
    public ConnectivityState getState(boolean requestConnection) {
      return shutdown ? ConnectivityState.SHUTDOWN : ConnectivityState.READY;
    }

    @Override
    public ManagedChannel shutdown() {
      shutdown = true;
      return this;
    }

    @Override
    public ManagedChannel shutdownNow() {
      shutdown = true;
      List.copyOf(calls).forEach(call -> call.abort(Status.UNAVAILABLE.withDescription("the channel was shut down")));
      return this;
    }

    @Override
    public boolean isShutdown() {
      return shutdown;
    }

    @Override
    public boolean isTerminated() {
      return shutdown && calls.isEmpty();
    }

    @Override
    public boolean awaitTermination(long timeout, TimeUnit unit) {
      return isTerminated();
    }
  }
}
