package dev.holdfast.driver;

import com.google.protobuf.Any;
import com.google.protobuf.ByteString;
import com.google.protobuf.MessageLite;
import com.google.protobuf.UnknownFieldSet;
import dev.holdfast.Builders;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.driver.gen.Observation;
import dev.holdfast.driver.gen.Reply;
import dev.holdfast.driver.gen.Report;
import dev.holdfast.driver.gen.Sent;
import dev.holdfast.driver.gen.Step;
import dev.holdfast.driver.gen.StepResult;
import dev.holdfast.internal.api.Subscriptions;
import dev.holdfast.internal.common.Timers;
import dev.holdfast.simulation.ScriptedCall;
import dev.holdfast.simulation.ScriptedNetwork;
import dev.holdfast.simulation.Simulation;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Performs the steps of one transcript in a {@link Simulation}; see conformance/TRANSCRIPTS.md. */
final class Script implements Environment {
  private static final Logger SDK_LOG = Logger.getLogger("dev.holdfast");
  private static final Metadata.Key<byte[]> DETAILS =
      Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  private final Simulation simulation = new Simulation();
  private final ScriptedNetwork network = new ScriptedNetwork(simulation, this::onCall);
  private final Timers timers = simulation.newTimers();
  private final Commands commands = new Commands(this);
  private final List<ScriptedCall<?, ?>> calls = new ArrayList<>(); // Sent.call counts them from 1
  private final StepResult.Builder result = StepResult.newBuilder();

  static void serve(Frames frames) throws IOException {
    SDK_LOG.setLevel(Level.OFF); // the log's real thread could change the order of the simulated ones
    Script script = new Script();
    for (byte[] frame = frames.read(); frame != null; frame = frames.read()) {
      Step step = Step.parseFrom(frame);
      if (step.hasBegin()) {
        script = new Script();
      }
      frames.write(script.perform(step).toByteArray());
    }
  }

  private StepResult perform(Step step) {
    result.clear();
    try {
      switch (step.getStepCase()) {
        case BEGIN -> { }
        case COMMAND -> spawn(() -> commands.submit(step.getCommand()));
        case REPLY -> reply(step.getReply());
        case ADVANCE -> simulation.advance(TimeUnit.MICROSECONDS.toNanos(step.getAdvance().getMaxUs()),
            () -> result.getObservationsCount() > 0);
        case COLLECT -> collect(commands.handles.remove(step.getCollect().getHandle()).handle());
        default -> throw new IllegalArgumentException("unknown step: " + step);
      }
      simulation.runUntilIdle();
    } catch (RuntimeException e) {
      fail(e);
    }
    simulation.takeUncaught().forEach(this::fail);
    return result.setNowUs(TimeUnit.NANOSECONDS.toMicros(simulation.nanoTime())).build();
  }

  private void fail(Throwable e) {
    StringWriter trace = new StringWriter();
    e.printStackTrace(new PrintWriter(trace));
    result.setError(result.getError() + trace);
  }

  private void collect(Handle handle) {
    Subscriptions.forget(handle);
    simulation.collect(handle);
  }

  private void onCall(ScriptedCall<?, ?> call) {
    calls.add(call);
    long id = calls.size();
    Sent.Builder sent = Sent.newBuilder().setCall(id).setNode(call.connection.authority())
        .setMethod("/" + call.method.getFullMethodName()).setRequest(((MessageLite) call.message()).toByteString());
    for (String name : call.headers().keys()) {
      sent.putHeaders(name, call.headers().get(Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER)));
    }
    result.addObservations(Observation.newBuilder().setSent(sent));
    call.onAbort(() -> result.addObservations(Observation.newBuilder().setCancelled(id)));
  }

  /** Leaves out the response headers, because the SDK reads none. */
  private void reply(Reply reply) {
    ScriptedCall<?, ?> call = calls.get(Math.toIntExact(reply.getCall()) - 1);
    switch (reply.getReplyCase()) {
      case MESSAGE -> call.respond(reply.getMessage().toByteArray());
      case STATUS -> call.end(
          Status.fromCodeValue(reply.getStatus().getCode()).withDescription(reply.getStatus().getMessage()),
          trailers(reply.getStatus().getError()));
      case DISCONNECT -> {
        switch (reply.getDisconnect()) {
          case DISCONNECT_REFUSED -> call.refuse();
          case DISCONNECT_RESET -> call.reset();
          default -> throw new IllegalArgumentException("unknown disconnect: " + reply);
        }
      }
      default -> throw new IllegalArgumentException("unknown reply: " + reply);
    }
  }

  /** Puts an error's detail in field 3 of a google.rpc.Status, as a server does. */
  private static Metadata trailers(ByteString error) {
    Metadata trailers = new Metadata();
    if (!error.isEmpty()) {
      Any detail = Any.newBuilder().setTypeUrl("type.googleapis.com/holdfast.v1.Error").setValue(error).build();
      trailers.put(DETAILS, UnknownFieldSet.newBuilder().mergeLengthDelimitedField(3, detail.toByteString()).build()
          .toByteArray());
    }
    return trailers;
  }

  @Override
  public Holdfast.Builder builder() {
    return Builders.of(network.config());
  }

  @Override
  public Thread newThread(Runnable task) {
    return simulation.newThread(task, "driver");
  }

  @Override
  public CompletableFuture<Void> after(long millis) {
    CompletableFuture<Void> due = new CompletableFuture<>();
    timers.schedule(TimeUnit.MILLISECONDS.toNanos(millis), () -> due.complete(null));
    return due;
  }

  @Override
  public long currentTimeMillis() {
    return simulation.wallTime().toEpochMilli();
  }

  @Override
  public void send(Report report) {
    result.addObservations(Observation.newBuilder().setReport(report));
  }
}
