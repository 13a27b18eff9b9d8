package activity

import (
	"cmp"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// object is a JSON object. Its encoding is deterministic, because encoding/json sorts the keys.
type object = map[string]any

// command adds the record of a command, if it needs one. events are those at its offset.
func (d *Deriver) command(c locktable.Command, result *locktable.Result, events []locktable.Event) {
	subject := c.Subject()
	namespace := cmp.Or(result.Namespace, subject.Namespace)
	category, claims := Denials, claimsOf(c, result)
	denied, ok := d.unauthorized(c, result, namespace)
	if ok {
		claims = denied
	} else if category, ok = d.classify(c, result); !ok {
		return
	}
	principal, _ := c.Sender()
	r := d.add(category, principal, namespace)
	r.Session, r.Request, r.Grant = uint64(cmp.Or(result.Session, subject.Session)), subject.Request, uint64(subject.Grant)
	r.Locks, r.Token = d.toLocks(claims...), uint64(result.Grant.Token)
	r.Result = ResultName(result)
	if isDenied(result) {
		r.Result = PermissionDenied
	}
	d.describeCommand(r, c, result, events)
}

func isDenied(r *locktable.Result) bool {
	return r.Rejection == locktable.AccessDenied || r.Rejection == locktable.PermissionDenied
}

// unauthorized reports whether a rejected lock operation names a lock or a namespace that its sender
// may not use, and returns the first such lock (HF-17.2). The rejection itself does not tell, because
// sessions and request IDs are checked before permissions. The namespace of an unknown or foreign
// session is empty, so only a rule for all namespaces allows its names.
func (d *Deriver) unauthorized(command locktable.Command, result *locktable.Result, namespace string) (denied []locktable.Claim, ok bool) {
	if result.Outcome != locktable.Rejected {
		return nil, false
	}
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no records in Locks
	case *locktable.Acquire:
		claim := c.DeniedClaim(d.policy.For(c.Sender()), namespace)
		return []locktable.Claim{claim}, claim.Name != ""
	case *locktable.Convert, *locktable.Release, *locktable.OpenSession:
		access := d.policy.For(c.Sender())
		if name := c.Subject().Name; name != "" {
			return claimsOf(c, result), !access.Allows(policy.Lock, namespace, name)
		}
		return claimsOf(c, result), namespace != "" && !access.AllowsAny(policy.Lock, namespace, "")
	}
	return nil, false
}

// classify returns the category of a command's record. ok is false if it has none.
func (d *Deriver) classify(c locktable.Command, result *locktable.Result) (category Category, ok bool) {
	if isDenied(result) {
		return Denials, true
	}
	failed := result.Outcome == locktable.Rejected || locktable.IsRefusal(c, result)
	switch c := c.(type) {
	case *locktable.Acquire, *locktable.Convert:
		ok = failed
	case *locktable.Release:
		ok = failed || result.Grant.Depth > 0
	case *locktable.OpenSession:
		ok = true
	case *locktable.RenewSession, *locktable.Renew, *locktable.Cancel, *locktable.CloseSession:
	case *locktable.RevokeGrant, *locktable.RevokeSession,
		*locktable.RequestRelease, *locktable.ClearTombstone, *locktable.Freeze, *locktable.Thaw:
		if failed { // a tenant can repeat these at will, so they must not displace administrative records
			return Denials, true
		}
		return Admin, true
	case *locktable.SetPolicy, *locktable.CreateToken, *locktable.RevokeToken, *locktable.RecordAction, *locktable.Bootstrap,
		*locktable.SetLimits, *locktable.SetSemantics, *locktable.Recover, *locktable.SetMemoryFull, *locktable.EndGrace:
		return Admin, true
	case *locktable.BeginTerm:
		return Admin, c.StartGrace != locktable.NoGrace && c.GracePeriod > 0
	case *locktable.EnableSharding, *locktable.AttachDirectory, *locktable.SetPlacement, *locktable.Reconcile, *locktable.SyncTokens:
		return Admin, !failed // the directory retries these until they succeed
	case *locktable.UpdateDirectory, *locktable.ImportTombstones, *locktable.SetCapacity:
	}
	return Locks, ok && d.selects(result.Namespace, claimsOf(c, result))
}

// claimsOf returns the locks that a command or its result names.
func claimsOf(command locktable.Command, result *locktable.Result) []locktable.Claim {
	if c, ok := command.(*locktable.Acquire); ok {
		return c.Claims
	}
	if c, ok := command.(*locktable.Convert); ok && cmp.Or(c.Name, result.Name) != "" {
		return []locktable.Claim{{Name: cmp.Or(c.Name, result.Name), Mode: c.Mode}}
	}
	return result.Grant.Claims
}

// describeCommand fills in the fields that depend on the type of command. It must never copy a
// token's hash, a nonce or the session key.
func (d *Deriver) describeCommand(r *Record, command locktable.Command, result *locktable.Result, events []locktable.Event) {
	switch c := command.(type) {
	case *locktable.Acquire:
		r.Action, r.Owner = actionAcquire, c.Owner
	case *locktable.Convert:
		r.Action = actionConvert
	case *locktable.Release:
		r.Action, r.Depth = actionRelease, result.Grant.Depth
	case *locktable.Renew:
		r.Action = "lock.renew"
	case *locktable.Cancel:
		r.Action = "lock.cancel"
	case *locktable.OpenSession:
		r.Action = "session.open"
		if result.Outcome == locktable.Done {
			r.Details = Details(object{"ttl_ms": c.TTL, "metadata": c.Metadata})
		}
	case *locktable.RenewSession:
		r.Action = "session.renew"
	case *locktable.CloseSession:
		r.Action = "session.close"
	case *locktable.RevokeGrant:
		r.Action, r.Reason, r.Target = "lock.revoke", c.Reason, principalOf(result.Session, events)
	case *locktable.RevokeSession:
		r.Action, r.Reason, r.Target = "session.revoke", c.Reason, principalOf(result.Session, events)
	case *locktable.RequestRelease:
		r.Action, r.Reason, r.Target = "lock.request_release", c.Reason, principalOf(result.Session, events)
		r.Details = Details(object{"revoke_after_ms": c.RevokeAfter})
	case *locktable.ClearTombstone:
		r.Action, r.Target = "lock.clear_tombstone", c.Name
	case *locktable.Freeze:
		r.Action, r.Target, r.Reason = "lock.freeze", c.Prefix, c.Reason
	case *locktable.Thaw:
		r.Action, r.Target = "lock.thaw", c.Prefix
	case *locktable.SetPolicy:
		r.Action = "policy.set"
		if result.Err != nil {
			r.Reason = result.Err.Error()
		}
		if result.Outcome == locktable.Done {
			r.Details = Details(d.setPolicy(c.Policy, result.Revision))
		}
	case *locktable.CreateToken:
		r.Action, r.Target = "token.create", c.ID
		r.Details = Details(object{"name": c.Name, "expire_time": time.UnixMilli(c.ExpiresAt).UTC().Format(time.RFC3339)})
	case *locktable.RevokeToken:
		r.Action, r.Target = "token.revoke", c.ID
	case *locktable.RecordAction:
		r.Action, r.Target, r.Result, r.Reason = c.Action, c.Target, c.Result, c.Reason
	case *locktable.Bootstrap:
		r.Action, r.Target = "cluster.bootstrap", c.ClusterID
	case *locktable.SetLimits:
		r.Action, r.Details = "cluster.set_limits", Details(object{
			"waiters_per_name": c.Limits.WaitersPerName, "grants_per_session": c.Limits.GrantsPerSession,
			"sessions_per_principal": c.Limits.SessionsPerPrincipal,
		})
	case *locktable.SetSemantics:
		r.Action, r.Details = "cluster.set_semantics", Details(object{"version": c.Version})
	case *locktable.BeginTerm:
		r.Action, r.Details = "cluster.start_grace", Details(object{"cause": c.StartGrace.String(), "grace_ms": c.GracePeriod})
	case *locktable.EndGrace:
		r.Action, r.Details = "cluster.end_grace", Details(object{"remaining_ms": result.TTL})
	case *locktable.Recover:
		r.Action, r.Details = "cluster.recover", Details(object{"epoch": c.Epoch})
	case *locktable.SetMemoryFull:
		r.Action, r.Details = "cluster.set_memory_full", Details(object{"full": c.Full})
	case *locktable.EnableSharding:
		r.Action, r.Target, r.Details = "cluster.enable_sharding", c.Name, Details(object{"directory": c.IsDirectory})
	case *locktable.AttachDirectory:
		r.Action, r.Target, r.Details = "cluster.attach_directory", c.DirectoryID, Details(object{"epoch": c.DirectoryEpoch})
	case *locktable.SetPlacement:
		d.describePlacement(r, c.Placement, result)
	case *locktable.Reconcile:
		r.Action = "cluster.reconcile"
	case *locktable.SyncTokens:
		r.Action = "token.sync"
	case *locktable.UpdateDirectory, *locktable.ImportTombstones, *locktable.SetCapacity: // have no record
	}
}

func (d *Deriver) describePlacement(r *Record, p locktable.Placement, result *locktable.Result) {
	details := object{"state": p.State.String(), "generation": strconv.FormatUint(p.Generation, 10)}
	if result.Policy != nil {
		details["policy"] = d.setPolicy(result.Policy.Document(), result.Revision)
	}
	r.Action, r.Namespace, r.Target, r.Details = "namespace.place", p.Namespace, p.Home, Details(details)
}

// principalOf returns the principal of a session that appears in the events, or "".
func principalOf(session locktable.SessionID, events []locktable.Event) string {
	for i := range events {
		if events[i].Session == session {
			return events[i].Principal
		}
	}
	return ""
}

// policyChange is the details of a policy record. A modified role appears on both sides.
type policyChange struct {
	Revision uint64          `json:"revision"`
	Added    policy.Document `json:"added,omitzero"`
	Removed  policy.Document `json:"removed,omitzero"`
}

// setPolicy applies a document to the rest of the entry, and describes the change. The effects
// cannot supply the policy, because they have only the last one of an entry.
func (d *Deriver) setPolicy(next policy.Document, revision uint64) policyChange {
	previous := d.policy.Document()
	d.policy, _ = policy.Compile(next) // the table has accepted the document
	return policyChange{revision, difference(next, previous), difference(previous, next)}
}

// difference returns the entries of a that are not in b.
func difference(a, b policy.Document) policy.Document {
	return policy.Document{
		Roles: without(a.Roles, b.Roles), Quotas: without(a.Quotas, b.Quotas),
		Audit: without(a.Audit, b.Audit), Locks: without(a.Locks, b.Locks),
	}
}

func without[T any](a, b []T) (rest []T) {
	excluded := make(map[string]bool, len(b))
	for _, v := range b {
		excluded[string(Details(v))] = true
	}
	for _, v := range a {
		if !excluded[string(Details(v))] {
			rest = append(rest, v)
		}
	}
	return rest
}
