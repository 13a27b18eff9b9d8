package dev.holdfast.simulation;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.holdfast.internal.common.Config;
import dev.holdfast.internal.transport.FakeNode;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.jupiter.api.function.Executable;

/**
 * Runs a test and its before and after methods in a {@link Simulation}, with a network of fake nodes. Register it on an
 * instance field. While the test is blocked and nothing else can run, the clock jumps to the next timer. The test fails
 * if any thread throws, or if it is still blocked after an hour of virtual time.
 *
 * <p>A test must not wait for real time or real threads, except in {@link #outside}.
 */
public final class Simulator implements InvocationInterceptor {
  private static final long HANG_LIMIT = TimeUnit.HOURS.toNanos(1);

  public final Simulation simulation = new Simulation();
  private final Map<String, FakeNode> nodes = new HashMap<>(); // by URL
  private final ScriptedNetwork network =
      new ScriptedNetwork(simulation, call -> nodes.get(call.connection.url).serve(call));
  private FutureTask<?> errand; // what the test waits for the driving thread to do, or null

  /** Adds a node, which has no handlers yet. */
  public FakeNode node() {
    FakeNode node = new FakeNode("http://127.0.0.1:" + (7001 + nodes.size()));
    nodes.put(node.url(), node);
    return node;
  }

  /** Returns the default options, with the given endpoints. */
  public Config config(FakeNode... endpoints) {
    Config config = network.config();
    Stream.of(endpoints).map(FakeNode::url).forEach(config.endpoints::add);
    return config;
  }

  /** Returns the nanoseconds since the start of the test. */
  public long now() {
    return simulation.nanoTime();
  }

  /** Lets time pass, and returns once everything that is due by then has run. */
  public void advance(long nanos) {
    outside(() -> simulation.advance(nanos, () -> false));
  }

  /** Returns once no other thread can run at the current time. */
  public void settle() {
    advance(0);
  }

  /** Lets time pass until the first instant at which the condition holds. The condition must not block. */
  public void advanceUntil(String description, BooleanSupplier condition) {
    outside(() -> simulation.advance(HANG_LIMIT, condition));
    assertTrue(condition.getAsBoolean(), description);
  }

  /** Runs an action on the thread that drives the simulation, which stands still unless the action advances it. */
  public void outside(Runnable action) {
    errand = new FutureTask<>(action, null);
    try {
      errand.get();
    } catch (InterruptedException | ExecutionException e) {
      throw new AssertionError(e);
    }
  }

  private void run(Executable body) throws Throwable {
    List<Throwable> failures = new ArrayList<>();
    Thread test = simulation.newThread(() -> {
      try {
        body.execute();
      } catch (Throwable e) {
        failures.add(e);
      }
    }, "test");
    test.start();
    while (test.isAlive()) {
      simulation.advance(HANG_LIMIT, () -> errand != null || !test.isAlive());
      failures.addAll(0, simulation.takeUncaught());
      if (!failures.isEmpty()) {
        throw failures.getFirst();
      } else if (errand != null) {
        Runnable next = errand;
        errand = null;
        next.run();
      } else {
        assertFalse(test.isAlive(), () -> "the test is blocked" + simulation.stacks());
      }
    }
  }

  @Override
  public void interceptBeforeEachMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    run(invocation::proceed);
  }

  @Override
  public void interceptTestMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    run(invocation::proceed);
  }

  @Override
  public void interceptTestTemplateMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    run(invocation::proceed);
  }

  @Override
  public void interceptAfterEachMethod(Invocation<Void> invocation, ReflectiveInvocationContext<Method> method,
      ExtensionContext context) throws Throwable {
    run(invocation::proceed);
  }
}
