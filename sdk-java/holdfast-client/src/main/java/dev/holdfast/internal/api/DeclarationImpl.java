package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.Declaration;
import java.util.List;
import java.util.concurrent.Callable;

/** Implements {@link Declaration} by setting {@link ThreadState#declaration} for the duration of a task. */
record DeclarationImpl(ClientCore core, String id, List<Claim> claims) implements Declaration {
  @Override
  public void run(Runnable work) {
    Declaration outer = enter();
    try {
      work.run();
    } finally {
      core.threadState().declaration = outer;
    }
  }

  @Override
  public <T> T call(Callable<T> work) throws Exception {
    Declaration outer = enter();
    try {
      return work.call();
    } finally {
      core.threadState().declaration = outer;
    }
  }

  /** Makes this the thread's declaration unless it has one. Returns the previous one, or null. */
  private Declaration enter() {
    ThreadState thread = core.threadState();
    Declaration outer = thread.declaration;
    thread.declaration = outer == null ? this : outer;
    return outer;
  }
}
