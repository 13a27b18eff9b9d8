package dev.holdfast.driver;

import dev.holdfast.Election;
import dev.holdfast.Handle;
import dev.holdfast.HoldfastClient;
import dev.holdfast.Watch;
import dev.holdfast.driver.gen.Failure;
import dev.holdfast.driver.gen.Look;
import dev.holdfast.driver.gen.Result;
import dev.holdfast.driver.gen.Row;
import dev.holdfast.driver.gen.WatchKind;
import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.LostException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.fence.StaleTokenException;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.Leader;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** Encodes errors, handles and read results as conformance protocol messages. */
final class Rows {
  private Rows() {}

  /** Fails a command with a reason for which the SDK throws no exception. */
  static final class CommandException extends RuntimeException {
    private static final long serialVersionUID = 1;

    CommandException(String reason) {
      super(reason);
    }
  }

  /** Builds a row from alternating names and values, omitting values that are empty, 0 or false. */
  static Row row(Object... cells) {
    Row.Builder row = Row.newBuilder();
    for (int i = 0; i < cells.length; i += 2) {
      Object value =
          cells[i + 1] instanceof Optional<?> supplied ? supplied.map(Object::toString).orElse("") : cells[i + 1];
      String text = value.toString();
      if (!text.isEmpty() && !text.equals("0") && !text.equals("false")) {
        row.putCells((String) cells[i], text);
      }
    }
    return row.build();
  }

  static Result.Builder failure(Throwable thrown) {
    Throwable e = thrown;
    while ((e instanceof CompletionException || e instanceof ExecutionException) && e.getCause() != null) {
      e = e.getCause();
    }
    Failure.Builder f = Failure.newBuilder().setUnavailable(e instanceof UnavailableException);
    String reason = switch (e) {
      case HoldfastException known -> {
        f.setField(known.field()).setLimit(known.limit()).setPosition(known.position())
            .setRetryAfterMs((int) known.retryAfter().toMillis());
        known.blockers().forEach(b -> f.addBlockers(row("kind", b.kind().name().toLowerCase(Locale.ROOT), "name",
            b.name(), "mode", b.mode().letters(), "session", b.sessionId(), "grant", b.grantId())));
        known.cycle().forEach(s -> f.addCycle(row("session", s.sessionId(), "name", s.claim().name(), "mode",
            s.claim().mode().letters())));
        yield known.reason().name();
      }
      case CommandException _ -> e.getMessage();
      case StaleTokenException _ -> "STALE";
      case CancellationException _, TimeoutException _, InterruptedException _ -> "CANCELLED";
      default -> e.getClass().getName();
    };
    if (e instanceof LostException lost) {
      f.setLost(lost.lostReason().toString());
    }
    return Result.newBuilder().setReason(reason).setMessage(String.valueOf(e.getMessage())).setFailure(f);
  }

  static dev.holdfast.driver.gen.Handle handle(Commands.Held entry) {
    Handle h = entry.handle();
    boolean held = h.isHeld();
    String lost = h.lostReason().map(Object::toString).orElse("");
    var message = dev.holdfast.driver.gen.Handle.newBuilder().setHeld(held).setLost(lost).setToken(h.token())
        .setGrantId(h.grantId()).setSessionId(h.sessionId())
        .setRemainingMs((int) Math.min(Integer.MAX_VALUE, h.remaining().toMillis())).setAtRisk(h.isAtRisk())
        .setEnded(!lost.isEmpty()).addAllSlots(h.slots()).setItem(entry.item());
    h.claims().forEach(c -> message.addClaims(dev.holdfast.driver.gen.Claim.newBuilder().setName(c.name())
        .setMode(c.mode().letters()).setPermits(c.permits()).setTake(c.take())));
    h.releaseRequest().ifPresent(r -> message.setReleaseCause(r.cause().name().toLowerCase(Locale.ROOT))
        .setReleaseReason(r.reason()).setRevokeInMs(r.revokeIn().map(d -> (int) d.toMillis()).orElse(0)));
    return message.build();
  }

  static List<Row> read(HoldfastClient c, boolean async, Look l) {
    return switch (l.getKind()) {
      case LOOK_KIND_LOCK -> lock(async && !l.getStale()
          ? c.getLockAsync(l.getName()).join() : c.getLock(l.getName(), l.getStale()));
      case LOOK_KIND_LOCKS ->
          c.listLocks(l.getName(), l.getPageSize(), l.getStale()).flatMap(i -> lock(i).stream()).toList();
      case LOOK_KIND_SESSIONS -> c.listSessions()
          .map(s -> row("what", "session", "session", s.id(), "namespace", s.namespace(), "metadata", s.metadata(),
              "ttl_ms", s.ttl().toMillis(), "grants", s.grants(), "waiting", s.waiting(), "principal", s.principal()))
          .toList();
      case LOOK_KIND_EXPLAIN -> explain(c.explainLock(l.getName()));
      case LOOK_KIND_LEADER -> {
        Election election = c.election(l.getName());
        yield (async ? election.leaderAsync().join() : election.leader()).map(Rows::leader).stream().toList();
      }
      case LOOK_KIND_CANDIDATES -> {
        Election election = c.election(l.getName());
        List<String> values = async ? election.candidatesAsync().join() : election.candidates();
        yield IntStream.range(0, values.size())
            .mapToObj(i -> row("what", "candidate", "value", values.get(i), "position", i + 1)).toList();
      }
      case LOOK_KIND_SESSION -> List.of(row("what", "session", "session", c.sessionId()));
      default -> throw new CommandException("UNSUPPORTED");
    };
  }

  private static List<Row> lock(LockInfo l) {
    List<Row> rows = new ArrayList<>();
    rows.add(
        row("what", "lock", "name", l.name(), "holders", l.holdersTotal(), "waiters", l.waitersTotal(), "tombstones",
        l.tombstones().size(), "permits", l.permits(), "taken", l.permitsTaken(), "frozen", l.freeze().isPresent(),
        "covered", l.coveredBy().size()));
    l.holders().forEach(h -> rows.add(row("what", "holder", "name", l.name(), "session", h.sessionId(), "owner",
        h.owner(), "mode", h.mode().letters(), "token", h.grant().token(), "grant", h.grant().id(), "depth",
        h.grant().depth(), "metadata", h.metadata(), "implied", h.implied(), "principal", h.principal(),
        "cached", h.grant().cached())));
    l.waiters().forEach(w -> rows.add(row("what", "waiter", "name", l.name(), "session", w.sessionId(), "owner",
        w.owner(), "mode", w.mode().letters(), "position", w.position(), "priority", w.priority(), "metadata",
        w.metadata(), "converts", w.converts(), "principal", w.principal())));
    l.tombstones().forEach(g -> rows.add(row("what", "tombstone", "name", l.name(), "mode", g.mode().letters(), "grant",
        g.grantId(), "min_hold", g.minHold())));
    return rows;
  }

  private static List<Row> explain(Explanation e) {
    List<Row> rows = new ArrayList<>();
    if (e.waiting()) {
      rows.add(row("what", "waiter", "session", e.waiter().sessionId(), "mode", e.waiter().mode().letters(),
          "position", e.waiter().position()));
    }
    e.steps().forEach(s -> rows.add(row("what", "step", "distance", s.distance(), "kind",
        s.blocker().kind().name().toLowerCase(Locale.ROOT), "name", s.blocker().name(), "mode",
        s.blocker().mode().letters(), "session", s.blocker().sessionId(), "grant", s.blocker().grantId(), "at_risk",
        s.sessionAtRisk())));
    return rows;
  }

  private static Row leader(Leader l) {
    return row("what", "leader", "value", l.value(), "token", l.token(), "session", l.sessionId(), "vacant",
        l.vacant());
  }

  private static Row event(LockEvent e) {
    String claims = e.claims().stream().map(c -> c.name() + ":" + c.mode().letters()).collect(Collectors.joining(","));
    return row("what", "event", "kind", e.kind(), "claims", claims, "session", e.sessionId(), "grant", e.grantId(),
        "token", e.token(), "outcome", e.outcome(), "ended", e.ended(), "cursor", e.cursor());
  }

  /** Forwards watch events until the command is cancelled. */
  static Result.Builder watch(HoldfastClient c, dev.holdfast.driver.gen.Watch w, Consumer<Runnable> stop,
      Consumer<Row> push) {
    return w.getKind() == WatchKind.WATCH_KIND_LEADERS
        ? watch(c.election(w.getName()).observe(), Rows::leader, stop, push)
        : watch(c.watch(w.getName(), w.getCursor()), Rows::event, stop, push);
  }

  private static <T> Result.Builder watch(Watch<T> watched, Function<T, Row> toRow, Consumer<Runnable> stop,
      Consumer<Row> push) {
    AtomicBoolean stopped = new AtomicBoolean();
    stop.accept(() -> {
      stopped.set(true);
      watched.close();
    });
    while (true) {
      try {
        push.accept(toRow.apply(watched.next()));
      } catch (HoldfastException e) {
        if (e.reason() != Reason.COMPACTED) {
          throw e.reason() == Reason.CLOSED && stopped.get() ? new CommandException("CANCELLED") : e;
        }
        push.accept(row("what", "event", "kind", "COMPACTED"));
      }
    }
  }
}
