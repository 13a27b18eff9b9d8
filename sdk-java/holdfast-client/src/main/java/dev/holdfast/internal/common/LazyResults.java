package dev.holdfast.internal.common;

import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import java.util.Collection;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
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
    members(result).filter(Objects::nonNull).forEach(LazyResults::check);
    return result;
  }

  /** Returns the result, or its direct members. Only the JDK's collections are read: others may load lazily. */
  private static Stream<?> members(Object result) {
    if (result instanceof Object[] array) {
      return Stream.of(array);
    }
    if (result instanceof Optional<?> optional) {
      return optional.stream();
    }
    if (result != null && result.getClass().getPackageName().equals("java.util")) {
      if (result instanceof Collection<?> collection) {
        return Stream.of(collection.toArray()); // atomic for a synchronized collection
      }
      if (result instanceof Map<?, ?> map) {
        return Stream.of(map.values().toArray());
      }
    }
    return Stream.ofNullable(result);
  }

  private static void check(Object value) {
    if (IS_LAZY.get(value.getClass())) {
      throw refusal(value, "is evaluated lazily", "collect the values inside the function, as with Stream.toList");
    }
    if (isPending(value)) {
      throw refusal(value, "has not completed", "wait for it inside the function, or return it to withLockAsync");
    }
  }

  private static boolean isPending(Object result) {
    // A minimal stage is a CompletableFuture that does not support isDone.
    if (result instanceof CompletableFuture<?> || result instanceof CompletionStage<?> && !(result instanceof Future)) {
      return !((CompletionStage<?>) result).toCompletableFuture().isDone();
    }
    return result instanceof Future<?> future && !future.isDone()
        || result instanceof Thread thread && thread.isAlive() && thread != Thread.currentThread();
  }

  private static RuntimeException refusal(Object result, String problem, String hint) {
    return Reason.INVALID_ARGUMENT.exception(new Details().field("result", "a complete value").hint(hint)
        .message("result: the " + result.getClass().getName() + " that the function returned " + problem
            + ", so its work would run without the lock"));
  }
}
