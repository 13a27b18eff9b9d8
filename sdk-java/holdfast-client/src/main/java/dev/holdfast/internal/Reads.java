package dev.holdfast.internal;

import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import dev.holdfast.internal.gen.LockProto.ExplainWaitRequest;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.ListLocksRequest;
import dev.holdfast.internal.gen.LockProto.ListLocksResponse;
import dev.holdfast.internal.gen.SessionProto.ListSessionsRequest;
import dev.holdfast.internal.gen.SessionProto.ListSessionsResponse;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.Spliterators.AbstractSpliterator;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** Read-only calls: lock state, listings and wait explanations. */
final class Reads {
  private final Core core;

  Reads(Core core) {
    this.core = core;
  }

  private <Q, A> A ask(Method<Q, A> method, Q request, String what) {
    return core.await(core.call(CallKind.READ, method, request, what), what, null).message();
  }

  private <Q, A, B> CompletableFuture<B> askAsync(Method<Q, A> method, Q request, String what, Function<A, B> in) {
    return mapped(core.expose(core.call(CallKind.READ, method, request, what), what, a -> { }),
        answer -> in.apply(answer.message()));
  }

  /** Like {@code thenApply}, but cancelling the result also cancels the call. */
  static <A, B> CompletableFuture<B> mapped(CompletableFuture<A> call, Function<A, B> in) {
    return mapped(call, in, unread -> { });
  }

  /** Also passes a value that arrives after cancellation to {@code discard}. */
  static <A, B> CompletableFuture<B> mapped(CompletableFuture<A> call, Function<A, B> in, Consumer<A> giveBack) {
    CompletableFuture<B> out = new CompletableFuture<>();
    call.whenComplete((a, e) -> {
      if (e != null) {
        out.completeExceptionally(e instanceof CompletionException c && c.getCause() != null
            ? c.getCause() : e);
      } else if (!out.complete(in.apply(a))) {
        giveBack.accept(a);
      }
    });
    out.whenComplete((b, e) -> call.cancel(false));
    return out;
  }

  // Locks.

  private GetLockRequest getLock(String name, boolean stale) {
    return GetLockRequest.newBuilder().setName(name).setNamespace(core.config.namespace)
        .setStale(stale).build();
  }

  LockInfo lock(String name, boolean stale) {
    return Convert.lockIn(ask(Method.GET_LOCK, getLock(name, stale), "get " + name).getLock());
  }

  CompletableFuture<LockInfo> lockAsync(String name) {
    return askAsync(Method.GET_LOCK, getLock(name, false), "get " + name, a -> Convert.lockIn(a.getLock()));
  }

  private ListLocksRequest listLocks(String prefix, int pageSize, boolean stale, String token) {
    return ListLocksRequest.newBuilder().setPrefix(prefix).setNamespace(core.config.namespace)
        .setPageSize(pageSize).setStale(stale).setPageToken(token).build();
  }

  private static Page<LockInfo> locksIn(ListLocksResponse answer) {
    return new Page<>(Convert.each(answer.getLocksList(), Convert::lockIn), answer.getNextPageToken());
  }

  Stream<LockInfo> locks(String prefix, int pageSize, boolean stale) {
    Objects.requireNonNull(prefix, "prefix");
    return pages(token -> locksIn(
        ask(Method.LIST_LOCKS, listLocks(prefix, pageSize, stale, token), "list " + prefix)));
  }

  CompletableFuture<List<LockInfo>> locksAsync(String prefix) {
    return pagesAsync(token -> askAsync(
        Method.LIST_LOCKS, listLocks(prefix, 0, false, token), "list " + prefix, Reads::locksIn));
  }

  // Sessions.

  private ListSessionsRequest listSessions(String token) {
    return ListSessionsRequest.newBuilder().setNamespace(core.config.namespace).setPageToken(token).build();
  }

  private static Page<SessionInfo> sessionsIn(ListSessionsResponse answer) {
    return new Page<>(Convert.each(answer.getSessionsList(), Convert::sessionIn), answer.getNextPageToken());
  }

  Stream<SessionInfo> sessions() {
    return pages(token -> sessionsIn(ask(Method.LIST_SESSIONS, listSessions(token), "list sessions")));
  }

  CompletableFuture<List<SessionInfo>> sessionsAsync() {
    return pagesAsync(token ->
        askAsync(Method.LIST_SESSIONS, listSessions(token), "list sessions", Reads::sessionsIn));
  }

  // Explanations.

  ExplainWaitRequest lastWaiter(String name) {
    return ExplainWaitRequest.newBuilder().setName(name).setNamespace(core.config.namespace).build();
  }

  static ExplainWaitRequest waiter(long sessionId, long requestId) {
    return ExplainWaitRequest.newBuilder().setSessionId(sessionId).setRequestId(requestId).build();
  }

  Explanation explain(ExplainWaitRequest request) {
    return Convert.explanationIn(ask(Method.EXPLAIN_WAIT, request, "explain"));
  }

  CompletableFuture<Explanation> explainAsync(ExplainWaitRequest request) {
    return askAsync(Method.EXPLAIN_WAIT, request, "explain", Convert::explanationIn);
  }

  // Pagination.

  private record Page<T>(List<T> items, String next) {}

  /** Returns a stream that fetches pages lazily. */
  private static <T> Stream<T> pages(Function<String, Page<T>> fetch) {
    return StreamSupport.stream(new AbstractSpliterator<T>(Long.MAX_VALUE, 0) {
      private final Deque<T> items = new ArrayDeque<>();
      private String next = "";
      private boolean last;

      @Override
      public boolean tryAdvance(Consumer<? super T> action) {
        while (items.isEmpty() && !last) {
          Page<T> page = fetch.apply(next);
          items.addAll(page.items);
          next = page.next;
          last = next.isEmpty();
        }
        if (items.isEmpty()) {
          return false;
        }
        action.accept(items.poll());
        return true;
      }
    }, false);
  }

  /** Fetches all pages and concatenates their items. */
  private static <T> CompletableFuture<List<T>> pagesAsync(Function<String, CompletableFuture<Page<T>>> fetch) {
    return mapped(after("", new ArrayList<>(), fetch), all -> all);
  }

  private static <T> CompletableFuture<List<T>> after(String token, List<T> before,
      Function<String, CompletableFuture<Page<T>>> fetch) {
    return fetch.apply(token).thenCompose(page -> {
      before.addAll(page.items);
      return page.next.isEmpty() ? CompletableFuture.completedFuture(List.copyOf(before))
          : after(page.next, before, fetch);
    });
  }
}
