package modelcheck

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// ToModel converts a lock table command to a model command. It panics on an unknown type.
func ToModel(command lockcmd.Command) model.Command {
	m := arguments(command)
	m.Principal, m.Groups = command.Sender()
	return m
}

// arguments converts everything but the sender.
func arguments(command lockcmd.Command) model.Command {
	switch c := command.(type) {
	case *lockcmd.Bootstrap:
		return model.Command{Kind: "Bootstrap", Name: c.ClusterID, SessionKey: c.SessionKey, TokenFloor: int64(c.TokenFloor)}
	case *lockcmd.OpenSession:
		return model.Command{Kind: "OpenSession", Namespace: c.Namespace,
			TTL: c.TTL, Metadata: c.Metadata, Nonce: c.Nonce}
	case *lockcmd.RenewSession:
		return model.Command{Kind: "RenewSession", Session: uint64(c.Session), Acked: c.Acked}
	case *lockcmd.CloseSession:
		return model.Command{Kind: "CloseSession", Session: uint64(c.Session),
			Abandon: c.Abandon}
	case *lockcmd.Acquire:
		m := callerCommand("Acquire", c.Caller)
		m.MinHold, m.NotifyContention = c.MinHold, c.NotifyContention
		m.Cached, m.Provisional = c.Cached, c.Provisional
		m.Owner, m.Claims, m.Wait, m.Priority = c.Owner, claims(c.Claims), c.WaitLimit, c.Priority
		m.Lease, m.MaxHold, m.LockDelay = c.Lease, c.MaxHold, c.LockDelay
		m.ReleaseOwner, m.NoReentry = c.OnDeadlock == lockcmd.ReleaseOwner, c.NoReentry
		m.Metadata, m.Namespace, m.TTL, m.Nonce = c.Metadata, c.Namespace, c.TTL, c.Nonce
		m.Parents, m.Enclosing = grantRefs(c.Parents), grantRefs(c.Enclosing)
		if d := c.Declaration; d != nil {
			m.Declaration = model.Declaration{ID: d.ID, Claims: claims(d.Claims)}
		}
		return m
	case *lockcmd.Release:
		m := callerCommand("Release", c.Caller)
		m.WaiveMinHold = c.WaiveMinHold
		m.Grant, m.Namespace = int64(c.Grant), c.Namespace
		return m
	case *lockcmd.Convert:
		m := callerCommand("Convert", c.Caller)
		m.Grant, m.Name, m.Mode, m.Wait = int64(c.Grant), c.Name, model.Mode(c.Mode), c.WaitLimit
		m.Parents, m.Provisional = grantRefs(c.Parents), c.Provisional
		m.Namespace, m.Priority, m.ReleaseOwner = c.Namespace, c.Priority, c.OnDeadlock == lockcmd.ReleaseOwner
		return m
	case *lockcmd.Renew:
		m := callerCommand("Renew", c.Caller)
		m.Lease, m.MinHold, m.ShortenAfter = c.Lease, c.MinHold, c.ShortenAfter
		m.SetMetadata, m.Metadata = c.SetMetadata, c.Metadata
		m.Grant, m.Namespace = int64(c.Grant), c.Namespace
		return m
	case *lockcmd.Cancel:
		m := callerCommand("Cancel", c.Caller)
		m.Namespace, m.Nonce = c.Namespace, c.Nonce
		return m
	case *lockcmd.RevokeGrant:
		return model.Command{Kind: "RevokeGrant", Session: uint64(c.Session), Grant: int64(c.Grant), Namespace: c.Namespace, Reason: c.Reason}
	case *lockcmd.RevokeSession:
		return model.Command{Kind: "RevokeSession", Session: uint64(c.Session), Namespace: c.Namespace, Reason: c.Reason}
	case *lockcmd.RequestRelease:
		return model.Command{Kind: "RequestRelease", Session: uint64(c.Session), Grant: int64(c.Grant), Namespace: c.Namespace,
			Reason: c.Reason, Wait: c.RevokeAfter}
	case *lockcmd.ClearTombstone:
		return model.Command{Kind: "ClearTombstone", Grant: int64(c.Grant), Namespace: c.Namespace, Name: c.Name}
	case *lockcmd.Freeze:
		return model.Command{Kind: "Freeze", Namespace: c.Namespace, Name: c.Prefix, Reason: c.Reason}
	case *lockcmd.Thaw:
		return model.Command{Kind: "Thaw", Namespace: c.Namespace, Name: c.Prefix}
	case *lockcmd.SetPolicy:
		return model.Command{Kind: "SetPolicy", Policy: policyToModel(c.Policy), CheckRevision: c.CheckRevision, Revision: c.ExpectedRevision}
	case *lockcmd.CreateToken:
		return model.Command{Kind: "CreateToken", Token: model.APIToken{ID: c.ID, Name: c.Name, Hash: fmt.Sprintf("%x", c.Hash),
			CreatedBy: c.Principal, CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt}}
	case *lockcmd.RevokeToken:
		return model.Command{Kind: "RevokeToken", Token: model.APIToken{ID: c.ID}}
	case *lockcmd.SetLimits:
		return model.Command{Kind: "SetLimits", Limits: model.Limits(c.Limits)}
	case *lockcmd.RecordAction:
		return model.Command{Kind: "RecordAction"}
	case *lockcmd.SetCapacity:
		return model.Command{Kind: "SetCapacity"}
	case *lockcmd.SetMemoryFull:
		return model.Command{Kind: "SetMemoryFull", Full: c.Full}
	case *lockcmd.SetSemantics:
		return model.Command{Kind: "SetSemantics", Number: c.Version}
	case *lockcmd.BeginTerm:
		return model.Command{Kind: "BeginTerm", TokenFloor: int64(c.TokenFloor), Wait: c.GracePeriod, Reason: c.StartGrace.String()}
	case *lockcmd.EndGrace:
		return model.Command{Kind: "EndGrace"}
	case *lockcmd.Recover:
		return model.Command{Kind: "Recover", Number: c.Epoch, SessionKey: c.SessionKey, Wait: c.Grace, TokenOffset: c.TokenOffset}
	case *lockcmd.EnableSharding:
		return model.Command{Kind: "EnableSharding", Name: c.Name, Sharding: &model.ShardingArguments{IsDirectory: c.IsDirectory}}
	case *lockcmd.AttachDirectory:
		m := guardedCommand("AttachDirectory", c.Guard, 0)
		m.Sharding.Attach = model.Incarnation{ID: c.DirectoryID, Epoch: c.DirectoryEpoch}
		return m
	case *lockcmd.SetPlacement:
		m := guardedCommand("SetPlacement", c.Guard, c.TokenFloor)
		m.Namespace, m.Sharding.Placement = c.Placement.Namespace, model.Placement{Generation: c.Placement.Generation, State: c.Placement.State.String()}
		return m
	case *lockcmd.Reconcile:
		return guardedCommand("Reconcile", c.Guard, c.TokenFloor)
	case *lockcmd.UpdateDirectory, *lockcmd.SyncTokens, *lockcmd.ImportTombstones: // not in the model
	}
	panic(fmt.Sprintf("unknown command %T", command))
}

func callerCommand(kind string, c lockcmd.Caller) model.Command {
	return model.Command{Kind: kind, Session: uint64(c.Session),
		Request: c.Request, Acked: c.Acked}
}

func grantRefs(refs []lockcmd.GrantRef) (out []model.GrantRef) {
	for _, ref := range refs {
		out = append(out, model.GrantRef{Grant: int64(ref.Grant), Session: uint64(ref.Session)})
	}
	return out
}

func claims(all []lockcmd.Claim) (out []model.Claim) {
	for _, c := range all {
		out = append(out, model.Claim{
			Name: c.Name, Mode: model.Mode(c.Mode), Permits: c.Permits, Take: c.Take, Numbered: c.Numbered, Slots: model.NewSlots(c.Slots.List()),
		})
	}
	return out
}

// These tables map the lock table's enums to the model's strings.
var (
	outcomes = [...]string{
		lockcmd.OutcomeNone: "", lockcmd.Done: "DONE", lockcmd.Rejected: "REJECTED",
		lockcmd.Granted: "GRANTED", lockcmd.Queued: "QUEUED", lockcmd.Held: "HELD",
		lockcmd.WaitLimitReached: "WAIT_LIMIT_REACHED", lockcmd.Cancelled: "CANCELLED",
		lockcmd.DeadlockVictim: "DEADLOCK_VICTIM", lockcmd.SessionEnded: "SESSION_ENDED",
		lockcmd.Revoked: "REVOKED", lockcmd.Suspended: "SUSPENDED",
	}
	rejections = [...]string{
		lockcmd.NoRejection: "", lockcmd.SessionExpired: "SESSION_EXPIRED",
		lockcmd.SessionNotFound: "SESSION_NOT_FOUND", lockcmd.NotHolder: "NOT_HOLDER",
		lockcmd.StaleRequest: "STALE_REQUEST", lockcmd.RequestIDReused: "REQUEST_ID_REUSED",
		lockcmd.ConversionWaiting: "CONVERSION_WAITING", lockcmd.LastClaim: "LAST_CLAIM",
		lockcmd.NoSuchClaim: "NO_SUCH_CLAIM", lockcmd.QueueFull: "QUEUE_FULL",
		lockcmd.PermitsMismatch: "PERMITS_MISMATCH", lockcmd.ConvertsPermits: "CONVERTS_PERMITS",
		lockcmd.QuotaExceeded: "QUOTA_EXCEEDED", lockcmd.PermissionDenied: "PERMISSION_DENIED",
		lockcmd.InvalidEpoch: "INVALID_EPOCH", lockcmd.InvalidVersion: "INVALID_VERSION",
		lockcmd.AccessDenied: "ACCESS_DENIED", lockcmd.InvalidPolicy: "INVALID_POLICY",
		lockcmd.RevisionMismatch: "REVISION_MISMATCH", lockcmd.TokenExists: "TOKEN_EXISTS",
		lockcmd.TokenNotFound: "TOKEN_NOT_FOUND", lockcmd.TooManyTokens: "TOO_MANY_TOKENS",
		lockcmd.PolicyViolated: "POLICY_VIOLATED", lockcmd.NotFrozen: "NOT_FROZEN", lockcmd.NoSuchTombstone: "NO_SUCH_TOMBSTONE",
		lockcmd.LockOrderViolated: "LOCK_ORDER_VIOLATED", lockcmd.DeclarationViolated: "DECLARATION_VIOLATED",
		lockcmd.DeclarationLimit: "DECLARATION_LIMIT", lockcmd.SelfDeadlock: "SELF_DEADLOCK", lockcmd.ParentLost: "PARENT_LOST",
		lockcmd.NotServed: "NOT_SERVED", lockcmd.WrongIncarnation: "FENCED", lockcmd.PlacementRefused: "PLACEMENT_REFUSED",
		lockcmd.ForeignCachedGrant: "FOREIGN_CACHED_GRANT",
	}
	reasons = [...]string{
		lockcmd.NotEnded: "", lockcmd.Released: "RELEASED", lockcmd.Closed: "CLOSED",
		lockcmd.Abandoned: "ABANDONED", lockcmd.SessionTTLExpired: "SESSION_EXPIRED",
		lockcmd.LeaseExpired: "LEASE_EXPIRED", lockcmd.MaxHoldExpired: "MAX_HOLD_REACHED",
		lockcmd.RevokedByOperator: "REVOKED", lockcmd.VictimReleased: "DEADLOCK_VICTIM",
		lockcmd.Restored: "RESTORED", lockcmd.Moved: "MOVED",
	}
	blockerKinds = [...]string{lockcmd.Holder: "holder", lockcmd.Tombstone: "tombstone", lockcmd.Frozen: "freeze",
		lockcmd.CompetingJob: "declaration", lockcmd.WaiterAhead: "waiter", lockcmd.GracePeriod: "grace period"}
	eventKinds = [...]string{
		lockcmd.EventQueued: "queued", lockcmd.EventOutcome: "outcome",
		lockcmd.EventGranted: "granted", lockcmd.EventConverted: "converted",
		lockcmd.EventGrantEnded: "grant ended", lockcmd.EventSessionEnded: "session ended",
		lockcmd.EventDeadlock: "deadlock", lockcmd.EventReleaseRequested: "release requested",
		lockcmd.EventMetadataChanged: "metadata changed",
	}
)

// FromEffects converts the effects of a batch to the model's representation.
func FromEffects(fx lockcmd.Effects) model.Effects {
	m := model.Effects{Time: fx.Time, Backlog: fx.Backlog}
	for _, r := range fx.Results {
		m.Results = append(m.Results, FromResult(r))
	}
	for _, e := range fx.Events {
		m.Events = append(m.Events, fromEvent(e))
	}
	return m
}

var violatedFields = map[lockcmd.CauseCode]string{
	lockcmd.TTLNotAllowed: "ttl", lockcmd.LeaseNotAllowed: "lease", lockcmd.MaxHoldNotAllowed: "max_hold", lockcmd.MinHoldNotAllowed: "min_hold",
	lockcmd.UpgradeNotAllowed: "mode",
}

var causes = map[lockcmd.CauseCode]string{
	lockcmd.SuspendedByFreeze: "freeze", lockcmd.SuspendedByMove: "move",
	lockcmd.SuspendedByGracePeriod: "grace period", lockcmd.SuspendedByTombstone: "tombstone", lockcmd.SuspendedByRecall: "recall",
	lockcmd.ParentEnded: "parent", lockcmd.TakeExceedsSize: "take", lockcmd.SlotsOutOfRange: "slots",
}

func causeName(c *lockcmd.Cause) string {
	if c == nil {
		return ""
	}
	return causes[c.Code]
}

// FromResult converts a lock table result to the model's representation.
func FromResult(r lockcmd.Result) model.Result {
	m := model.Result{
		At: model.Index(r.At), Arrival: model.Index(r.Arrival), First: r.First,
		Outcome: outcomes[r.Outcome], Rejection: rejections[r.Rejection],
		Session: uint64(r.Session), TTL: r.TTL, SessionDeadline: r.SessionDeadline,
		Grant: grantFromTable(r.Grant), Ended: reasons[r.Ended], Detail: r.Detail,
		Position: r.Position, BlockersTotal: r.BlockersTotal, Cycle: cycleFromTable(r.Cycle),
		Name: r.Name, Limit: r.Limit, Floor: r.Floor, Revision: r.Revision, Cause: causeName(r.Cause),
	}
	if q := r.Quota; q.Resource != lockcmd.NoResource {
		m.Quota = fmt.Sprintf("%d %s per %s", q.Max, q.Resource, q.Scope)
	}
	if r.Rejection == lockcmd.PolicyViolated {
		m.Detail = violatedFields[r.Cause.Code]
	}
	for _, b := range r.Blockers {
		m.Blockers = append(m.Blockers, model.Blocker{
			Kind: blockerKinds[b.Kind], Name: b.Name, Mode: model.Mode(b.Mode), Take: b.Take,
			Owner: model.Owner{Session: uint64(b.Session), Key: b.Owner}, Grant: int64(b.Grant),
			Request: b.Request, Arrival: model.Index(b.Arrival), Reason: b.Reason, ForMove: b.ForMove,
		})
	}
	return m
}

func grantFromTable(g lockcmd.GrantInfo) model.GrantInfo {
	var parents []int64
	for _, id := range g.Parents {
		parents = append(parents, int64(id))
	}
	return model.GrantInfo{ID: int64(g.ID), Token: int64(g.Token), Claims: claims(g.Claims), Depth: g.Depth, Notice: noticeFromTable(g.Notice),
		SessionDeadline: g.Deadlines.Session, LeaseDeadline: g.Deadlines.Lease, MaxHoldDeadline: g.Deadlines.MaxHold, Parents: parents,
		Cached: g.Cached, WasCached: g.WasCached}
}

func noticeFromTable(n *lockcmd.ReleaseNotice) model.Notice {
	switch {
	case n == nil:
		return model.Notice{}
	case n.ByOperator:
		return model.Notice{Cause: "operator", Reason: n.Reason, Deadline: n.Deadline, ForMove: n.ForMove, Principal: n.Principal}
	}
	return model.Notice{Cause: "contention"}
}

func cycleFromTable(cycle []lockcmd.CycleStep) (out []model.Step) {
	for _, s := range cycle {
		out = append(out, model.Step{Owner: model.Owner{Session: uint64(s.Session), Key: s.Owner},
			Request: s.Request, Arrival: model.Index(s.Arrival), Name: s.Name, Mode: model.Mode(s.Mode)})
	}
	return out
}

func fromEvent(e lockcmd.Event) model.Event {
	return model.Event{
		Kind: eventKinds[e.Kind], Owner: model.Owner{Session: uint64(e.Session), Key: e.Owner},
		Namespace: e.Namespace, Principal: e.Principal, Request: e.Request, Arrival: model.Index(e.Arrival),
		Converts: int64(e.Converts), Claims: claims(e.Claims), Victim: model.Index(e.Victim),
		Result: model.Result{At: model.Index(e.At), Outcome: outcomes[e.Outcome],
			Grant: grantFromTable(e.Grant), Ended: reasons[e.Ended], Detail: e.Detail,
			Cycle: cycleFromTable(e.Cycle), Cause: causeName(e.Cause)},
	}
}
