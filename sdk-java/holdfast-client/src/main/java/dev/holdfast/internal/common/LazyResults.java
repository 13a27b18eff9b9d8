package dev.holdfast.internal.common;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/** Recognizes results whose work would run after the lock has been released (HF-11.36). */
public final class LazyResults {
  /** By name, because most of these libraries are not on the class path. */
  private static final Set<String> LAZY_TYPES = Set.of(
      "java.util.stream.BaseStream", "java.util.Iterator", "java.util.Spliterator",
      "java.util.concurrent.Flow$Publisher", "org.reactivestreams.Publisher", "io.smallrye.mutiny.Uni",
      "io.reactivex.rxjava3.core.ObservableSource", "io.reactivex.rxjava3.core.SingleSource",
      "io.reactivex.rxjava3.core.MaybeSource", "io.reactivex.rxjava3.core.CompletableSource",
      "kotlin.sequences.Sequence", "kotlinx.coroutines.flow.Flow");
  private static final ClassValue<Boolean> IS_LAZY = new ClassValue<>() {
    @Override
    protected Boolean computeValue(Class<?> type) {
      return LAZY_TYPES.contains(type.getName())
          || Stream.concat(Stream.of(type.getInterfaces()), Stream.ofNullable(type.getSuperclass()))
              .anyMatch(this::get);
    }
  };

  private LazyResults() {}

  /** Implements {@link dev.holdfast.Holdfast#requireComplete}. */
  public static <T> T requireComplete(T result) {
    if (result == null) {
      return null;
    }
    if (IS_LAZY.get(result.getClass())) {
      throw refusal(result, "is evaluated lazily", "collect the values inside the function, as with Stream.toList");
    }
    if (isPending(result)) {
      throw refusal(result, "has not completed", "wait for it inside the function, or return it to withLockAsync");
    }
    return result;
  }

  private static boolean isPending(Object result) {
    // A minimal stage is a CompletableFuture that does not support isDone.
    if (result instanceof CompletableFuture<?> || result instanceof CompletionStage<?> && !(result instanceof Future)) {
      return !((CompletionStage<?>) result).toCompletableFuture().isDone();
    }
    return result instanceof Future<?> future && !future.isDone();
  }

  private static RuntimeException refusal(Object result, String problem, String hint) {
    return Reason.INVALID_ARGUMENT.exception(new Details().field("result", "a complete value").hint(hint)
        .message("result: the " + result.getClass().getName() + " that the function returned " + problem
            + ", so its work would run without the lock"));
  }
}
