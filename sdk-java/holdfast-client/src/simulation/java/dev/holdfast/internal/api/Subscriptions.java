package dev.holdfast.internal.api;

import dev.holdfast.Handle;

/** Lets the conformance driver, which subscribes to every handle, stand in for a program that has not. */
public final class Subscriptions {
  private Subscriptions() {}

  /** Makes the client forget that the handle has listeners, which would keep its lock after a collection (HF-11.37). */
  public static void forget(Handle handle) {
    ((TrackedHandle) handle).handle.observed = false;
  }
}
