package dev.holdfast.internal;

import com.google.protobuf.ProtocolMessageEnum;
import dev.holdfast.Claim;
import dev.holdfast.DeadlockAction;
import dev.holdfast.LostReason;
import dev.holdfast.Mode;
import dev.holdfast.errors.HoldfastException.Details;
import dev.holdfast.errors.Reason;
import dev.holdfast.info.Blocker;
import dev.holdfast.info.CycleStep;
import dev.holdfast.info.Deadlock;
import dev.holdfast.info.EndReason;
import dev.holdfast.info.Explanation;
import dev.holdfast.info.TombstoneInfo;
import dev.holdfast.info.GrantInfo;
import dev.holdfast.info.HolderInfo;
import dev.holdfast.info.LockEvent;
import dev.holdfast.info.LockInfo;
import dev.holdfast.info.Member;
import dev.holdfast.info.SessionInfo;
import dev.holdfast.info.Stamp;
import dev.holdfast.info.Status;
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
final class Convert {
  private Convert() {}

  static <A, B> List<B> each(List<A> list, Function<A, B> f) {
    return list.stream().map(f).toList();
  }

  static com.google.protobuf.Duration durationOut(Duration d) {
    return com.google.protobuf.Duration.newBuilder()
        .setSeconds(d.getSeconds()).setNanos(d.getNano()).build();
  }

  static Duration durationIn(com.google.protobuf.Duration d) {
    return Duration.ofSeconds(d.getSeconds(), d.getNanos());
  }

  static TypesProto.Mode modeOut(Mode m) {
    return switch (m) {
      case EXCLUSIVE -> TypesProto.Mode.MODE_EXCLUSIVE;
      case SHARED -> TypesProto.Mode.MODE_SHARED;
      case INTENTION_SHARED -> TypesProto.Mode.MODE_INTENTION_SHARED;
      case INTENTION_EXCLUSIVE -> TypesProto.Mode.MODE_INTENTION_EXCLUSIVE;
      case SHARED_INTENTION_EXCLUSIVE -> TypesProto.Mode.MODE_SHARED_INTENTION_EXCLUSIVE;
    };
  }

  static Mode modeIn(TypesProto.Mode m) {
    return switch (m) {
      case MODE_SHARED -> Mode.SHARED;
      case MODE_INTENTION_SHARED -> Mode.INTENTION_SHARED;
      case MODE_INTENTION_EXCLUSIVE -> Mode.INTENTION_EXCLUSIVE;
      case MODE_SHARED_INTENTION_EXCLUSIVE -> Mode.SHARED_INTENTION_EXCLUSIVE;
      default -> Mode.EXCLUSIVE;
    };
  }

  static TypesProto.DeadlockAction deadlockActionOut(DeadlockAction a) {
    return switch (a) {
      case ABORT_WAIT -> TypesProto.DeadlockAction.DEADLOCK_ACTION_UNSPECIFIED;
      case RELEASE_OWNER -> TypesProto.DeadlockAction.DEADLOCK_ACTION_RELEASE_OWNER;
    };
  }

  static TypesProto.Claim claimOut(Claim c) {
    return TypesProto.Claim.newBuilder().setName(c.name()).setMode(modeOut(c.mode())).build();
  }

  static Claim claimIn(TypesProto.Claim c) {
    return new Claim(c.getName(), modeIn(c.getMode()));
  }

  static List<Claim> claimsIn(List<TypesProto.Claim> claims) {
    return each(claims, Convert::claimIn);
  }

  /** Maps a protobuf enum value by its name without the prefix. Returns null for unspecified and unknown values. */
  private static <E extends Enum<E>> E named(Class<E> type, String prefix, ProtocolMessageEnum value) {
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

  static EndReason endReasonIn(TypesProto.EndReason r) {
    return named(EndReason.class, "END_REASON_", r);
  }

  static Reason reasonIn(ErrorsProto.ErrorReason r) {
    Reason reason = named(Reason.class, "ERROR_REASON_", r);
    return reason == null ? Reason.INTERNAL : reason;
  }

  static Reason outcomeIn(TypesProto.Outcome o) {
    return switch (o) {
      case OUTCOME_SESSION_ENDED -> Reason.SESSION_EXPIRED;
      case OUTCOME_UNSPECIFIED, OUTCOME_GRANTED, OUTCOME_QUEUED, UNRECOGNIZED -> Reason.INTERNAL;
      default -> named(Reason.class, "OUTCOME_", o);
    };
  }

  /** Maps the server's end reason to the loss that the holder sees. */
  static LostReason lostIn(TypesProto.EndReason r) {
    return switch (r) {
      case END_REASON_REVOKED -> LostReason.REVOKED;
      case END_REASON_DEADLOCK_VICTIM -> LostReason.VICTIM;
      case END_REASON_CLOSED, END_REASON_RELEASED -> LostReason.CLOSED;
      case END_REASON_RESTORED -> LostReason.FORKED;
      default -> LostReason.EXPIRED;
    };
  }

  static LostReason lostIn(Optional<EndReason> ended) {
    return ended.map(e -> lostIn(TypesProto.EndReason.valueOf("END_REASON_" + e.name())))
        .orElse(LostReason.EXPIRED);
  }

  static Failure failureIn(ErrorsProto.Error e) {
    Details details = new Details().message(e.getMessage()).hint(e.getHint())
        .field(e.getField(), e.getLimit()).retryAfter(durationIn(e.getRetryAfter()))
        .ended(endReasonIn(e.getEnded()));
    boolean unknown = e.getReason() == ErrorsProto.ErrorReason.UNRECOGNIZED; // sent by a newer server
    return new Failure(reasonIn(e.getReason()).exception(details), e.getLeader(), unknown, false);
  }

  static Stamp stampIn(TypesProto.Stamp s) {
    return new Stamp(s.getIndex(), s.getOffset(), Duration.ofMillis(s.getTimeMs()));
  }

  static Blocker blockerIn(TypesProto.Blocker b) {
    Blocker.Kind kind = named(Blocker.Kind.class, "BLOCKER_KIND_", b.getKind());
    return new Blocker(kind == null ? Blocker.Kind.HOLDER : kind, b.getName(), modeIn(b.getMode()),
        b.getSessionId(), b.getOwner(), b.getGrantId(), b.getRequestId());
  }

  static CycleStep stepIn(TypesProto.CycleStep s) {
    return new CycleStep(s.getSessionId(), s.getOwner(), s.getRequestId(),
        new Claim(s.getName(), modeIn(s.getMode())));
  }

  static List<CycleStep> cycleIn(TypesProto.Cycle c) {
    return each(c.getStepsList(), Convert::stepIn);
  }

  static GrantInfo grantIn(TypesProto.Grant g) {
    return new GrantInfo(g.getId(), g.getToken(), claimsIn(g.getClaimsList()), g.getDepth(),
        durationIn(g.getExpiresIn()));
  }

  static LockInfo lockIn(LockProto.Lock l) {
    return new LockInfo(l.getName(), each(l.getHoldersList(), Convert::holderIn),
        l.getHoldersTotal(), each(l.getWaitersList(), Convert::waiterIn), l.getWaitersTotal(),
        each(l.getTombstonesList(), g -> new TombstoneInfo(g.getGrantId(), modeIn(g.getMode()),
            durationIn(g.getExpiresIn()))));
  }

  private static HolderInfo holderIn(LockProto.Holder h) {
    return new HolderInfo(h.getSessionId(), h.getOwner(), modeIn(h.getMode()), h.getImplied(),
        grantIn(h.getGrant()), h.getMetadata(), h.getSessionMetadata(), durationIn(h.getAge()),
        List.copyOf(h.getParentGrantIdsList()));
  }

  private static WaiterInfo waiterIn(LockProto.Waiter w) {
    return new WaiterInfo(w.getSessionId(), w.getOwner(), w.getRequestId(), modeIn(w.getMode()),
        claimsIn(w.getClaimsList()), w.getPosition(), w.getPriority(), durationIn(w.getAge()),
        durationIn(w.getWaitLeft()), w.getMetadata(), w.getConverts());
  }

  static SessionInfo sessionIn(SessionProto.SessionInfo s) {
    return new SessionInfo(s.getSessionId(), s.getNamespace(), s.getMetadata(),
        durationIn(s.getTtl()), durationIn(s.getExpiresIn()), durationIn(s.getAge()), s.getGrants(),
        s.getWaiting(), s.getImplicit());
  }

  static LockEvent lockEventIn(LockProto.WatchLocksResponse e) {
    LockEvent.Kind kind = named(LockEvent.Kind.class, "LOCK_EVENT_KIND_", e.getKind());
    boolean ended = e.getOutcome() != TypesProto.Outcome.OUTCOME_UNSPECIFIED;
    return new LockEvent(kind == null ? LockEvent.Kind.PROGRESS : kind,
        claimsIn(e.getClaimsList()), e.getSessionId(), e.getOwner(), e.getRequestId(),
        e.getGrantId(), e.getToken(),
        ended ? Optional.of(outcomeIn(e.getOutcome())) : Optional.empty(),
        Optional.ofNullable(endReasonIn(e.getEnded())), cycleIn(e.getCycle()), e.getDetail(),
        stampIn(e.getStamp()), e.getCursor(), List.copyOf(e.getParentGrantIdsList()));
  }

  static Explanation explanationIn(LockProto.ExplainWaitResponse r) {
    return new Explanation(r.getWaiting(), waiterIn(r.getWaiter()),
        each(r.getStepsList(), s -> new WaitStep(s.getDistance(), blockerIn(s.getBlocker()),
            durationIn(s.getAge()), s.getSessionMetadata(), durationIn(s.getSessionExpiresIn()),
            s.getSessionAtRisk())),
        stampIn(r.getStamp()));
  }

  static Deadlock deadlockIn(AdminProto.Deadlock d) {
    return new Deadlock(cycleIn(d.getCycle()),
        d.hasVictim() ? Optional.of(stepIn(d.getVictim())) : Optional.empty(),
        stampIn(d.getStamp()), durationIn(d.getAge()));
  }

  static Status statusIn(ClusterProto.GetStatusResponse s) {
    return new Status(s.getCluster().getClusterId(), s.getCluster().getEpoch(), s.getNodeId(),
        s.getLeaderId(), s.getTerm(), each(s.getMembersList(), Convert::memberIn),
        stampIn(s.getStamp()), s.getStateHash(), s.getSemanticsVersion(), s.getSessions(),
        s.getGrants(), s.getWaiting(), s.getServerVersion(), durationIn(s.getUptime()),
        s.getHealthy());
  }

  private static Member memberIn(ClusterProto.Member m) {
    Member.Role role = named(Member.Role.class, "MEMBER_ROLE_", m.getRole());
    return new Member(m.getNodeId(), m.getPeerAddress(), m.getClientUrl(),
        role == null ? Member.Role.LEARNER : role, m.getReachable(), m.getAppliedIndex());
  }
}
