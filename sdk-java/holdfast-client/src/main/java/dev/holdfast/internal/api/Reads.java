package dev.holdfast.internal.api;

import dev.holdfast.info.Explanation;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import dev.holdfast.internal.common.ProtoConv;
import dev.holdfast.internal.gen.LockProto.ExplainWaitRequest;
import dev.holdfast.internal.gen.LockProto.GetLockRequest;
import dev.holdfast.internal.gen.LockProto.ListLocksRequest;
import dev.holdfast.internal.gen.LockProto.ListLocksResponse;
import dev.holdfast.internal.gen.SessionProto.ListSessionsRequest;
import dev.holdfast.internal.gen.SessionProto.ListSessionsResponse;
import dev.holdfast.internal.transport.CallKind;
import dev.holdfast.internal.transport.Method;
import java.util.ArrayDeque;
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
  /** Also the default, because each page costs a round trip to a majority of the nodes. */
  static final int MAX_PAGE_SIZE = 1000;

  private final ClientCore core;

  Reads(ClientCore core) {
    this.core = core;
  }

  private <Q, A> A call(Method<Q, A> method, Q request, String label) {
    return core.await(core.call(CallKind.READ, method, request, label), label, null).message();
  }

  private <Q, A,
      B> CompletableFuture<B> callAsync(Method<Q, A> method, Q request, String label, Function<A, B> mapper) {
    return mapped(core.toFuture(core.call(CallKind.READ, method, request, label), label, a -> { }),
        response -> mapper.apply(response.message()));
  }

  /** Like {@code thenApply}, but cancelling the result also cancels the call. */
  static <A, B> CompletableFuture<B> mapped(CompletableFuture<A> call, Function<A, B> mapper) {
    CompletableFuture<B> out = call.newIncompleteFuture();
    call.whenComplete((a, e) -> {
      if (e != null) {
        out.completeExceptionally(e instanceof CompletionException c && c.getCause() != null
            ? c.getCause() : e);
      } else {
        out.complete(mapper.apply(a));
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
    return ProtoConv.toLockInfo(call(Method.GET_LOCK, getLock(name, stale), "get " + name).getLock());
  }

  CompletableFuture<LockInfo> lockAsync(String name) {
    return callAsync(Method.GET_LOCK, getLock(name, false), "get " + name, a -> ProtoConv.toLockInfo(a.getLock()));
  }

  private ListLocksRequest listLocks(String prefix, int pageSize, boolean stale, String token) {
    return ListLocksRequest.newBuilder().setPrefix(prefix).setNamespace(core.config.namespace)
        .setPageSize(pageSize == 0 ? MAX_PAGE_SIZE : pageSize).setStale(stale).setPageToken(token).build();
  }

  private static Page<LockInfo> toLockPage(ListLocksResponse response) {
    return new Page<>(ProtoConv.mapList(response.getLocksList(), ProtoConv::toLockInfo), response.getNextPageToken());
  }

  Stream<LockInfo> locks(String prefix, int pageSize, boolean stale) {
    Objects.requireNonNull(prefix, "prefix");
    return pages(token -> toLockPage(
        call(Method.LIST_LOCKS, listLocks(prefix, pageSize, stale, token), "list " + prefix)));
  }

  // Sessions.

  private ListSessionsRequest listSessions(String token) {
    return ListSessionsRequest.newBuilder().setNamespace(core.config.namespace)
        .setPageSize(MAX_PAGE_SIZE).setPageToken(token).build();
  }

  private static Page<SessionInfo> toSessionPage(ListSessionsResponse response) {
    return new Page<>(ProtoConv.mapList(response.getSessionsList(), ProtoConv::toSessionInfo),
        response.getNextPageToken());
  }

  Stream<SessionInfo> sessions() {
    return pages(token -> toSessionPage(call(Method.LIST_SESSIONS, listSessions(token), "list sessions")));
  }

  // Explanations.

  ExplainWaitRequest lastWaiter(String name) {
    return ExplainWaitRequest.newBuilder().setName(name).setNamespace(core.config.namespace).build();
  }

  ExplainWaitRequest waiter(long sessionId, long requestId) {
    return ExplainWaitRequest.newBuilder().setSessionId(sessionId).setRequestId(requestId)
        .setNamespace(core.config.namespace).build();
  }

  Explanation explain(ExplainWaitRequest request) {
    return ProtoConv.toExplanation(call(Method.EXPLAIN_WAIT, request, "explain"));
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
}
