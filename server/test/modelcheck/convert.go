package modelcheck

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/model"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// ToModel converts a lock table command to a model command. It panics on an unknown type.
func ToModel(command locktable.Command) model.Command {
	m := arguments(command)
	m.Principal, m.Groups = command.Sender()
	return m
}

// arguments converts everything but the sender.
func arguments(command locktable.Command) model.Command {
	switch c := command.(type) {
	case *locktable.Bootstrap:
		return model.Command{Kind: "Bootstrap", Name: c.ClusterID, SessionKey: c.SessionKey, TokenFloor: int64(c.TokenFloor)}
	case *locktable.OpenSession:
		return model.Command{Kind: "OpenSession", Namespace: c.Namespace,
			TTL: c.TTL, Metadata: c.Metadata, Nonce: c.Nonce}
	case *locktable.RenewSession:
		return model.Command{Kind: "RenewSession", Session: uint64(c.Session), Acked: c.Acked}
	case *locktable.CloseSession:
		return model.Command{Kind: "CloseSession", Session: uint64(c.Session),
			Abandon: c.Abandon}
	case *locktable.Acquire:
		m := callerCommand("Acquire", c.Caller)
		m.MinHold, m.NotifyContention = c.MinHold, c.NotifyContention
		m.Owner, m.Claims, m.Wait, m.Priority = c.Owner, claims(c.Claims), c.WaitLimit, c.Priority
		m.Lease, m.MaxHold, m.LockDelay = c.Lease, c.MaxHold, c.LockDelay
		m.ReleaseOwner, m.NoReentry = c.OnDeadlock == locktable.ReleaseOwner, c.NoReentry
		m.Metadata, m.Namespace, m.TTL, m.Nonce = c.Metadata, c.Namespace, c.TTL, c.Nonce
		m.Parents, m.Enclosing = grantRefs(c.Parents), grantRefs(c.Enclosing)
		if d := c.Declaration; d != nil {
			m.Declaration = model.Declaration{ID: d.ID, Claims: claims(d.Claims)}
		}
		return m
	case *locktable.Release:
		m := callerCommand("Release", c.Caller)
		m.WaiveMinHold = c.WaiveMinHold
		m.Grant, m.Namespace = int64(c.Grant), c.Namespace
		return m
	case *locktable.Convert:
		m := callerCommand("Convert", c.Caller)
		m.Grant, m.Name, m.Mode, m.Wait = int64(c.Grant), c.Name, model.Mode(c.Mode), c.WaitLimit
		m.Parents = grantRefs(c.Parents)
		m.Namespace, m.Priority, m.ReleaseOwner = c.Namespace, c.Priority, c.OnDeadlock == locktable.ReleaseOwner
		return m
	case *locktable.Renew:
		m := callerCommand("Renew", c.Caller)
		m.Lease, m.MinHold, m.ShortenAfter = c.Lease, c.MinHold, c.ShortenAfter
		m.Grant, m.Namespace = int64(c.Grant), c.Namespace
		return m
	case *locktable.Cancel:
		m := callerCommand("Cancel", c.Caller)
		m.Namespace, m.Nonce = c.Namespace, c.Nonce
		return m
	case *locktable.RevokeGrant:
		return model.Command{Kind: "RevokeGrant", Session: uint64(c.Session), Grant: int64(c.Grant), Namespace: c.Namespace, Reason: c.Reason}
	case *locktable.RevokeSession:
		return model.Command{Kind: "RevokeSession", Session: uint64(c.Session), Namespace: c.Namespace, Reason: c.Reason}
	case *locktable.RequestRelease:
		return model.Command{Kind: "RequestRelease", Session: uint64(c.Session), Grant: int64(c.Grant), Namespace: c.Namespace,
			Reason: c.Reason, Wait: c.RevokeAfter}
	case *locktable.ClearTombstone:
		return model.Command{Kind: "ClearTombstone", Grant: int64(c.Grant), Namespace: c.Namespace, Name: c.Name}
	case *locktable.Freeze:
		return model.Command{Kind: "Freeze", Namespace: c.Namespace, Name: c.Prefix, Reason: c.Reason}
	case *locktable.Thaw:
		return model.Command{Kind: "Thaw", Namespace: c.Namespace, Name: c.Prefix}
	case *locktable.SetPolicy:
		return model.Command{Kind: "SetPolicy", Policy: policyToModel(c.Policy), CheckRevision: c.CheckRevision, Revision: c.ExpectedRevision}
	case *locktable.CreateToken:
		return model.Command{Kind: "CreateToken", Token: model.APIToken{ID: c.ID, Name: c.Name, Hash: fmt.Sprintf("%x", c.Hash),
			CreatedBy: c.Principal, CreatedAt: c.CreatedAt, ExpiresAt: c.ExpiresAt}}
	case *locktable.RevokeToken:
		return model.Command{Kind: "RevokeToken", Token: model.APIToken{ID: c.ID}}
	case *locktable.SetLimits:
		return model.Command{Kind: "SetLimits", Limits: model.Limits(c.Limits)}
	case *locktable.RecordAction:
		return model.Command{Kind: "RecordAction"}
	case *locktable.SetCapacity:
		return model.Command{Kind: "SetCapacity"}
	case *locktable.SetMemoryFull:
		return model.Command{Kind: "SetMemoryFull", Full: c.Full}
	case *locktable.SetSemantics:
		return model.Command{Kind: "SetSemantics", Number: c.Version}
	case *locktable.BeginTerm:
		return model.Command{Kind: "BeginTerm", TokenFloor: int64(c.TokenFloor), Wait: c.GracePeriod, Reason: c.StartGrace.String()}
	case *locktable.EndGrace:
		return model.Command{Kind: "EndGrace"}
	case *locktable.Recover:
		return model.Command{Kind: "Recover", Number: c.Epoch, SessionKey: c.SessionKey, Wait: c.Grace, TokenOffset: c.TokenOffset}
	case *locktable.EnableSharding:
		return model.Command{Kind: "EnableSharding", Name: c.Name, Sharding: &model.ShardingArguments{IsDirectory: c.IsDirectory}}
	case *locktable.AttachDirectory:
		m := guardedCommand("AttachDirectory", c.Guard, 0)
		m.Sharding.Attach = model.Incarnation{ID: c.DirectoryID, Epoch: c.DirectoryEpoch}
		return m
	case *locktable.SetPlacement:
		m := guardedCommand("SetPlacement", c.Guard, c.TokenFloor)
		m.Namespace, m.Sharding.Placement = c.Placement.Namespace, model.Placement{Generation: c.Placement.Generation, State: c.Placement.State.String()}
		return m
	case *locktable.Reconcile:
		return guardedCommand("Reconcile", c.Guard, c.TokenFloor)
	case *locktable.UpdateDirectory, *locktable.SyncTokens, *locktable.ImportTombstones: // not in the model
	}
	panic(fmt.Sprintf("unknown command %T", command))
}

func callerCommand(kind string, c locktable.Caller) model.Command {
	return model.Command{Kind: kind, Session: uint64(c.Session),
		Request: c.Request, Acked: c.Acked}
}

func grantRefs(refs []locktable.GrantRef) (out []model.GrantRef) {
	for _, ref := range refs {
		out = append(out, model.GrantRef{Grant: int64(ref.Grant), Session: uint64(ref.Session)})
	}
	return out
}

func claims(all []locktable.Claim) (out []model.Claim) {
	for _, c := range all {
		out = append(out, model.Claim{Name: c.Name, Mode: model.Mode(c.Mode), Permits: c.Permits, Take: c.Take})
	}
	return out
}

// These tables map the lock table's enums to the model's strings.
var (
	outcomes = [...]string{
		locktable.OutcomeNone: "", locktable.Done: "DONE", locktable.Rejected: "REJECTED",
		locktable.Granted: "GRANTED", locktable.Queued: "QUEUED", locktable.Held: "HELD",
		locktable.WaitLimitReached: "WAIT_LIMIT_REACHED", locktable.Cancelled: "CANCELLED",
		locktable.DeadlockVictim: "DEADLOCK_VICTIM", locktable.SessionEnded: "SESSION_ENDED",
		locktable.Revoked: "REVOKED", locktable.Suspended: "SUSPENDED",
	}
	rejections = [...]string{
		locktable.NoRejection: "", locktable.SessionExpired: "SESSION_EXPIRED",
		locktable.SessionNotFound: "SESSION_NOT_FOUND", locktable.NotHolder: "NOT_HOLDER",
		locktable.StaleRequest: "STALE_REQUEST", locktable.RequestIDReused: "REQUEST_ID_REUSED",
		locktable.ConversionWaiting: "CONVERSION_WAITING", locktable.LastClaim: "LAST_CLAIM",
		locktable.NoSuchClaim: "NO_SUCH_CLAIM", locktable.QueueFull: "QUEUE_FULL",
		locktable.PermitsMismatch: "PERMITS_MISMATCH", locktable.ConvertsPermits: "CONVERTS_PERMITS",
		locktable.QuotaExceeded: "QUOTA_EXCEEDED", locktable.PermissionDenied: "PERMISSION_DENIED",
		locktable.InvalidEpoch: "INVALID_EPOCH", locktable.InvalidVersion: "INVALID_VERSION",
		locktable.AccessDenied: "ACCESS_DENIED", locktable.InvalidPolicy: "INVALID_POLICY",
		locktable.RevisionMismatch: "REVISION_MISMATCH", locktable.TokenExists: "TOKEN_EXISTS",
		locktable.TokenNotFound: "TOKEN_NOT_FOUND", locktable.TooManyTokens: "TOO_MANY_TOKENS",
		locktable.PolicyViolated: "POLICY_VIOLATED", locktable.NotFrozen: "NOT_FROZEN", locktable.NoSuchTombstone: "NO_SUCH_TOMBSTONE",
		locktable.LockOrderViolated: "LOCK_ORDER_VIOLATED", locktable.DeclarationViolated: "DECLARATION_VIOLATED",
		locktable.DeclarationLimit: "DECLARATION_LIMIT", locktable.SelfDeadlock: "SELF_DEADLOCK",
		locktable.NotServed: "NOT_SERVED", locktable.WrongIncarnation: "FENCED", locktable.PlacementRefused: "PLACEMENT_REFUSED",
	}
	reasons = [...]string{
		locktable.NotEnded: "", locktable.Released: "RELEASED", locktable.Closed: "CLOSED",
		locktable.Abandoned: "ABANDONED", locktable.SessionTTLExpired: "SESSION_EXPIRED",
		locktable.LeaseExpired: "LEASE_EXPIRED", locktable.MaxHoldExpired: "MAX_HOLD_REACHED",
		locktable.RevokedByOperator: "REVOKED", locktable.VictimReleased: "DEADLOCK_VICTIM",
		locktable.Restored: "RESTORED", locktable.Moved: "MOVED",
	}
	blockerKinds = [...]string{locktable.Holder: "holder", locktable.Tombstone: "tombstone", locktable.Frozen: "freeze",
		locktable.CompetingJob: "declaration", locktable.WaiterAhead: "waiter", locktable.GracePeriod: "grace period"}
	eventKinds = [...]string{
		locktable.EventQueued: "queued", locktable.EventOutcome: "outcome",
		locktable.EventGranted: "granted", locktable.EventConverted: "converted",
		locktable.EventGrantEnded: "grant ended", locktable.EventSessionEnded: "session ended",
		locktable.EventDeadlock: "deadlock", locktable.EventReleaseRequested: "release requested",
	}
)

// FromEffects converts the effects of a batch to the model's representation.
func FromEffects(fx locktable.Effects) model.Effects {
	m := model.Effects{Time: fx.Time, Backlog: fx.Backlog}
	for _, r := range fx.Results {
		m.Results = append(m.Results, FromResult(r))
	}
	for _, e := range fx.Events {
		m.Events = append(m.Events, fromEvent(e))
	}
	return m
}

var violatedFields = map[locktable.CauseCode]string{
	locktable.TTLNotAllowed: "ttl", locktable.LeaseNotAllowed: "lease", locktable.MaxHoldNotAllowed: "max_hold", locktable.MinHoldNotAllowed: "min_hold",
	locktable.UpgradeNotAllowed: "mode",
}

var suspensionCauses = map[locktable.CauseCode]string{
	locktable.SuspendedByFreeze: "freeze", locktable.SuspendedByMove: "move",
	locktable.SuspendedByGracePeriod: "grace period", locktable.SuspendedByTombstone: "tombstone",
}

func suspensionCause(c *locktable.Cause) string {
	if c == nil {
		return ""
	}
	return suspensionCauses[c.Code]
}

// FromResult converts a lock table result to the model's representation.
func FromResult(r locktable.Result) model.Result {
	m := model.Result{
		At: model.Index(r.At), Arrival: model.Index(r.Arrival), First: r.First,
		Outcome: outcomes[r.Outcome], Rejection: rejections[r.Rejection],
		Session: uint64(r.Session), TTL: r.TTL, SessionDeadline: r.SessionDeadline,
		Grant: grantFromTable(r.Grant), Ended: reasons[r.Ended], Detail: r.Detail,
		Position: r.Position, BlockersTotal: r.BlockersTotal, Cycle: cycleFromTable(r.Cycle),
		Name: r.Name, Limit: r.Limit, Floor: r.Floor, Revision: r.Revision, Cause: suspensionCause(r.Cause),
	}
	if q := r.Quota; q.Resource != locktable.NoResource {
		m.Quota = fmt.Sprintf("%d %s per %s", q.Max, q.Resource, q.Scope)
	}
	if r.Rejection == locktable.PolicyViolated {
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

func grantFromTable(g locktable.GrantInfo) model.GrantInfo {
	var parents []int64
	for _, id := range g.Parents {
		parents = append(parents, int64(id))
	}
	return model.GrantInfo{ID: int64(g.ID), Token: int64(g.Token), Claims: claims(g.Claims), Depth: g.Depth, Notice: noticeFromTable(g.Notice),
		SessionDeadline: g.Deadlines.Session, LeaseDeadline: g.Deadlines.Lease, MaxHoldDeadline: g.Deadlines.MaxHold, Parents: parents}
}

func noticeFromTable(n *locktable.ReleaseNotice) model.Notice {
	switch {
	case n == nil:
		return model.Notice{}
	case n.ByOperator:
		return model.Notice{Cause: "operator", Reason: n.Reason, Deadline: n.Deadline, ForMove: n.ForMove, Principal: n.Principal}
	}
	return model.Notice{Cause: "contention"}
}

func cycleFromTable(cycle []locktable.CycleStep) (out []model.Step) {
	for _, s := range cycle {
		out = append(out, model.Step{Owner: model.Owner{Session: uint64(s.Session), Key: s.Owner},
			Request: s.Request, Arrival: model.Index(s.Arrival), Name: s.Name, Mode: model.Mode(s.Mode)})
	}
	return out
}

func fromEvent(e locktable.Event) model.Event {
	return model.Event{
		Kind: eventKinds[e.Kind], Owner: model.Owner{Session: uint64(e.Session), Key: e.Owner},
		Namespace: e.Namespace, Principal: e.Principal, Request: e.Request, Arrival: model.Index(e.Arrival),
		Converts: int64(e.Converts), Claims: claims(e.Claims), Victim: model.Index(e.Victim),
		Result: model.Result{At: model.Index(e.At), Outcome: outcomes[e.Outcome],
			Grant: grantFromTable(e.Grant), Ended: reasons[e.Ended], Detail: e.Detail,
			Cycle: cycleFromTable(e.Cycle), Cause: suspensionCause(e.Cause)},
	}
}
