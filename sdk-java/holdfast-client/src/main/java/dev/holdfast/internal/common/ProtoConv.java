package dev.holdfast.internal.common;

import com.google.protobuf.ProtocolMessageEnum;
import dev.holdfast.Claim;
import dev.holdfast.DeadlockAction;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.info.Deadlock;
import dev.holdfast.info.EndReason;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.Freeze;
import dev.holdfast.info.GrantInfo;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.SessionInfo;
import dev.holdfast.info.Stamp;
import dev.holdfast.info.Status;
import dev.holdfast.info.TombstoneInfo;
import dev.holdfast.info.WaitStep;
import dev.holdfast.info.WaiterInfo;
import dev.holdfast.internal.gen.AdminProto;
import dev.holdfast.internal.gen.ClusterProto;
import dev.holdfast.internal.gen.ErrorsProto;
import dev.holdfast.internal.gen.LockProto;
import dev.holdfast.internal.gen.SessionProto;
import dev.holdfast.internal.gen.TypesProto;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/** Converts between protobuf messages and the SDK's public types. */
public final class ProtoConv {
  private ProtoConv() {}

  public static <A, B> List<B> mapList(List<A> list, Function<A, B> f) {
    return list.stream().map(f).toList();
  }

  public static com.google.protobuf.Duration toProto(Duration d) {
    return com.google.protobuf.Duration.newBuilder()
        .setSeconds(d.getSeconds()).setNanos(d.getNano()).build();
  }

  public static Duration toDuration(com.google.protobuf.Duration d) {
    return Duration.ofSeconds(d.getSeconds(), d.getNanos());
  }

  public static TypesProto.Mode toProto(Mode m) {
    return switch (m) {
      case EXCLUSIVE -> TypesProto.Mode.MODE_EXCLUSIVE;
      case SHARED -> TypesProto.Mode.MODE_SHARED;
      case INTENTION_SHARED -> TypesProto.Mode.MODE_INTENTION_SHARED;
      case INTENTION_EXCLUSIVE -> TypesProto.Mode.MODE_INTENTION_EXCLUSIVE;
      case SHARED_INTENTION_EXCLUSIVE -> TypesProto.Mode.MODE_SHARED_INTENTION_EXCLUSIVE;
    };
  }

  public static Mode toMode(TypesProto.Mode m) {
    return switch (m) {
      case MODE_SHARED -> Mode.SHARED;
      case MODE_INTENTION_SHARED -> Mode.INTENTION_SHARED;
      case MODE_INTENTION_EXCLUSIVE -> Mode.INTENTION_EXCLUSIVE;
      case MODE_SHARED_INTENTION_EXCLUSIVE -> Mode.SHARED_INTENTION_EXCLUSIVE;
      default -> Mode.EXCLUSIVE;
    };
  }

  public static TypesProto.DeadlockAction toProto(DeadlockAction a) {
    return switch (a) {
      case ABORT_WAIT -> TypesProto.DeadlockAction.DEADLOCK_ACTION_UNSPECIFIED;
      case RELEASE_OWNER -> TypesProto.DeadlockAction.DEADLOCK_ACTION_RELEASE_OWNER;
    };
  }

  public static TypesProto.Claim toProto(Claim c) {
    return TypesProto.Claim.newBuilder().setName(c.name()).setMode(toProto(c.mode()))
        .setPermits(c.permits()).setTake(c.take()).setNumbered(c.numbered()).addAllSlots(c.slots()).build();
  }

  static Claim toClaim(TypesProto.Claim c) {
    return new Claim(c.getName(), toMode(c.getMode()), c.getPermits(), c.getTake(), c.getNumbered(), c.getSlotsList());
  }

  public static List<Claim> toClaims(List<TypesProto.Claim> claims) {
    return mapList(claims, ProtoConv::toClaim);
  }

  /** Maps a protobuf enum value by its name without the prefix. Returns null for unspecified and unknown values. */
  private static <E extends Enum<E>> E enumByName(Class<E> type, String prefix, ProtocolMessageEnum value) {
    String name = value.toString();
    if (!name.startsWith(prefix)) {
      return null; // UNRECOGNIZED
    }
    String rest = name.substring(prefix.length());
    for (E e : type.getEnumConstants()) {
      if (e.name().equals(rest)) {
        return e;
      }
    }
    return null;
  }

  public static EndReason toEndReason(TypesProto.EndReason r) {
    return enumByName(EndReason.class, "END_REASON_", r);
  }

  public static Reason toReason(ErrorsProto.ErrorReason r) {
    Reason reason = enumByName(Reason.class, "ERROR_REASON_", r);
    return reason == null ? Reason.INTERNAL : reason;
  }

  public static Reason toReason(TypesProto.Outcome o) {
    return switch (o) {
      case OUTCOME_SESSION_ENDED -> Reason.SESSION_EXPIRED;
      case OUTCOME_UNSPECIFIED, OUTCOME_GRANTED, OUTCOME_QUEUED, UNRECOGNIZED -> Reason.INTERNAL;
      default -> enumByName(Reason.class, "OUTCOME_", o);
    };
  }

  /** Maps the server's end reason to the loss that the holder sees. */
  public static LostReason toLostReason(TypesProto.EndReason r) {
    return switch (r) {
      case END_REASON_REVOKED, END_REASON_MOVED -> LostReason.REVOKED;
      case END_REASON_DEADLOCK_VICTIM -> LostReason.VICTIM;
      case END_REASON_CLOSED, END_REASON_RELEASED -> LostReason.CLOSED;
      case END_REASON_RESTORED -> LostReason.FORKED;
      default -> LostReason.EXPIRED;
    };
  }

  public static LostReason toLostReason(Optional<EndReason> ended) {
    return ended.map(e -> toLostReason(TypesProto.EndReason.valueOf("END_REASON_" + e.name())))
        .orElse(LostReason.EXPIRED);
  }

  static Stamp toStamp(TypesProto.Stamp s) {
    return new Stamp(s.getIndex(), s.getOffset(), Duration.ofMillis(s.getTimeMs()));
  }

  public static Blocker toBlocker(TypesProto.Blocker b) {
    Blocker.Kind kind = enumByName(Blocker.Kind.class, "BLOCKER_KIND_", b.getKind());
    return new Blocker(kind == null ? Blocker.Kind.HOLDER : kind, b.getName(), toMode(b.getMode()),
        b.getSessionId(), b.getOwner(), b.getGrantId(), b.getRequestId(), b.getReason(), toDuration(b.getExpiresIn()));
  }

  static CycleStep toCycleStep(TypesProto.CycleStep s) {
    return new CycleStep(s.getSessionId(), s.getOwner(), s.getRequestId(),
        new Claim(s.getName(), toMode(s.getMode())));
  }

  public static List<CycleStep> toCycle(TypesProto.Cycle c) {
    return mapList(c.getStepsList(), ProtoConv::toCycleStep);
  }

  public static GrantInfo toGrantInfo(TypesProto.Grant g) {
    return new GrantInfo(g.getId(), g.getToken(), toClaims(g.getClaimsList()), g.getDepth(),
        toDuration(g.getExpiresIn()), g.getCached());
  }

  public static LockInfo toLockInfo(LockProto.Lock l) {
    return new LockInfo(l.getName(), mapList(l.getHoldersList(), ProtoConv::toHolderInfo),
        l.getHoldersTotal(), mapList(l.getWaitersList(), ProtoConv::toWaiterInfo), l.getWaitersTotal(),
        mapList(l.getTombstonesList(), g -> new TombstoneInfo(g.getGrantId(), toMode(g.getMode()),
            toDuration(g.getExpiresIn()), g.getMinHold())),
        l.getPermits(), l.getPermitsTaken(), l.hasFreeze() ? Optional.of(toFreeze(l.getFreeze())) : Optional.empty(),
        mapList(l.getCoveredByList(), ProtoConv::toWaitStep));
  }

  public static Freeze toFreeze(TypesProto.Freeze f) {
    return new Freeze(f.getPrefix(), f.getReason(), f.getPrincipal(), toDuration(f.getAge()));
  }

  private static HolderInfo toHolderInfo(LockProto.Holder h) {
    return new HolderInfo(h.getSessionId(), h.getOwner(), toMode(h.getMode()), h.getImplied(),
        toGrantInfo(h.getGrant()), h.getMetadata(), h.getSessionMetadata(), toDuration(h.getAge()),
        List.copyOf(h.getParentGrantIdsList()), h.getPrincipal());
  }

  private static WaiterInfo toWaiterInfo(LockProto.Waiter w) {
    return new WaiterInfo(w.getSessionId(), w.getOwner(), w.getRequestId(), toMode(w.getMode()),
        toClaims(w.getClaimsList()), w.getPosition(), w.getPriority(), toDuration(w.getAge()),
        toDuration(w.getWaitLeft()), w.getMetadata(), w.getConverts(), w.getPrincipal());
  }

  public static SessionInfo toSessionInfo(SessionProto.SessionInfo s) {
    return new SessionInfo(s.getSessionId(), s.getNamespace(), s.getMetadata(),
        toDuration(s.getTtl()), toDuration(s.getExpiresIn()), toDuration(s.getAge()), s.getGrants(),
        s.getWaiting(), s.getImplicit(), s.getPrincipal());
  }

  public static LockEvent toLockEvent(LockProto.WatchLocksResponse e, boolean moved) {
    LockEvent.Kind kind =
        moved ? LockEvent.Kind.MOVED : enumByName(LockEvent.Kind.class, "LOCK_EVENT_KIND_", e.getKind());
    boolean ended = e.getOutcome() != TypesProto.Outcome.OUTCOME_UNSPECIFIED;
    return new LockEvent(kind == null ? LockEvent.Kind.PROGRESS : kind,
        toClaims(e.getClaimsList()), e.getSessionId(), e.getOwner(), e.getRequestId(),
        e.getGrantId(), e.getToken(),
        ended ? Optional.of(toReason(e.getOutcome())) : Optional.empty(),
        Optional.ofNullable(toEndReason(e.getEnded())), toCycle(e.getCycle()), e.getDetail(),
        toStamp(e.getStamp()), e.getCursor(), List.copyOf(e.getParentGrantIdsList()), e.getCached());
  }

  public static Explanation toExplanation(LockProto.ExplainWaitResponse r) {
    return new Explanation(r.getWaiting(), toWaiterInfo(r.getWaiter()),
        mapList(r.getStepsList(), ProtoConv::toWaitStep), toStamp(r.getStamp()));
  }

  private static WaitStep toWaitStep(LockProto.WaitStep s) {
    return new WaitStep(s.getDistance(), toBlocker(s.getBlocker()), toDuration(s.getAge()), s.getSessionMetadata(),
        toDuration(s.getSessionExpiresIn()), s.getSessionAtRisk());
  }

  public static Deadlock toDeadlock(AdminProto.Deadlock d) {
    return new Deadlock(toCycle(d.getCycle()),
        d.hasVictim() ? Optional.of(toCycleStep(d.getVictim())) : Optional.empty(),
        toStamp(d.getStamp()), toDuration(d.getAge()));
  }

  public static Status toStatus(ClusterProto.GetStatusResponse s) {
    return new Status(s.getCluster().getClusterId(), Integer.toUnsignedLong(s.getCluster().getEpoch()),
        s.getNodeId(), s.getLeaderId(), s.getTerm(),
        toStamp(s.getStamp()), s.getStateHash(), s.getSemanticsVersion(), s.getSessions(),
        s.getGrants(), s.getWaiting(), s.getServerVersion(), toDuration(s.getUptime()),
        s.getHealthy(), s.getRedacted(), toDuration(s.getGraceRemaining()));
  }
}
