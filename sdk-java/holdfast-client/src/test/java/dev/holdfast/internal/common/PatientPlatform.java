package dev.holdfast.internal.common;

import static dev.holdfast.TestServer.HANG_LIMIT;

import io.grpc.Deadline;
import java.lang.ref.Reference;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;

/**
 * The platform of tests that only need a real server to answer. However slow the machine is, no attempt times out, no
 * wait for a release or a close gives up, and no handle is collected. Simulations test those limits.
 */
public final class PatientPlatform extends SystemPlatform {
  /** The client's limits start at 2 s. Waits up to this one are pauses, or limits that a test has chosen. */
  private static final long MAX_PAUSE = TimeUnit.SECONDS.toNanos(1);

  private final Queue<Object> handles = new ConcurrentLinkedQueue<>();

  @Override
  public Deadline deadlineAfter(long nanos) {
    return super.deadlineAfter(Math.max(nanos, HANG_LIMIT.toNanos()));
  }

  @Override
  public <T> T await(long nanos, TimedWait<T> wait) throws InterruptedException {
    return super.await(nanos > MAX_PAUSE ? Math.max(nanos, HANG_LIMIT.toNanos()) : nanos, wait);
  }

  @Override
  public void enqueueWhenCollected(Object referent, Reference<?> reference) {
    handles.add(referent);
  }
}
