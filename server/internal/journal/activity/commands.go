package activity

import (
	"cmp"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// object is a JSON object. Its encoding is deterministic, because encoding/json sorts the keys.
type object = map[string]any

// command adds the record of a command, if it needs one. events are those at its offset.
func (d *Deriver) command(c lockcmd.Command, result *lockcmd.Result, events []lockcmd.Event) {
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

func isDenied(r *lockcmd.Result) bool {
	return r.Rejection == lockcmd.AccessDenied || r.Rejection == lockcmd.PermissionDenied
}

// unauthorized reports whether a rejected lock operation names a lock or a namespace that its sender
// may not use, and returns the first such lock (HF-17.2). The rejection itself does not tell, because
// sessions and request IDs are checked before permissions. The namespace of an unknown or foreign
// session is empty, so only a rule for all namespaces allows its names.
func (d *Deriver) unauthorized(command lockcmd.Command, result *lockcmd.Result, namespace string) (denied []lockcmd.Claim, ok bool) {
	if result.Outcome != lockcmd.Rejected {
		return nil, false
	}
	switch c := command.(type) { //nolint:gochecksumtype // the other commands have no records in Locks
	case *lockcmd.Acquire:
		claim := c.DeniedClaim(d.policy.For(c.Sender()), namespace)
		return []lockcmd.Claim{claim}, claim.Name != ""
	case *lockcmd.Convert, *lockcmd.Release, *lockcmd.OpenSession:
		access := d.policy.For(c.Sender())
		if name := c.Subject().Name; name != "" {
			return claimsOf(c, result), !access.Allows(policy.Lock, namespace, name)
		}
		return claimsOf(c, result), namespace != "" && !access.AllowsAny(policy.Lock, namespace, "")
	}
	return nil, false
}

// classify returns the category of a command's record. ok is false if it has none.
func (d *Deriver) classify(c lockcmd.Command, result *lockcmd.Result) (category Category, ok bool) {
	if isDenied(result) {
		return Denials, true
	}
	failed := result.Outcome == lockcmd.Rejected || lockcmd.IsRefusal(c, result)
	switch c := c.(type) {
	case *lockcmd.Acquire, *lockcmd.Convert:
		ok = failed
	case *lockcmd.Release:
		ok = failed || result.Grant.Depth > 0
	case *lockcmd.OpenSession:
		ok = true
	case *lockcmd.RenewSession, *lockcmd.Renew, *lockcmd.Cancel, *lockcmd.CloseSession:
	case *lockcmd.RevokeGrant, *lockcmd.RevokeSession,
		*lockcmd.RequestRelease, *lockcmd.ClearTombstone, *lockcmd.Freeze, *lockcmd.Thaw:
		if failed { // a tenant can repeat these at will, so they must not displace administrative records
			return Denials, true
		}
		return Admin, true
	case *lockcmd.SetPolicy, *lockcmd.CreateToken, *lockcmd.RevokeToken, *lockcmd.RecordAction, *lockcmd.Bootstrap,
		*lockcmd.SetLimits, *lockcmd.SetSemantics, *lockcmd.Recover, *lockcmd.SetMemoryFull, *lockcmd.EndGrace:
		return Admin, true
	case *lockcmd.BeginTerm:
		return Admin, c.StartGrace != lockcmd.NoGrace && c.GracePeriod > 0
	case *lockcmd.EnableSharding, *lockcmd.AttachDirectory, *lockcmd.SetPlacement, *lockcmd.Reconcile, *lockcmd.SyncTokens:
		return Admin, !failed // the directory retries these until they succeed
	case *lockcmd.UpdateDirectory, *lockcmd.ImportTombstones, *lockcmd.SetCapacity:
	}
	return Locks, ok && d.selects(result.Namespace, claimsOf(c, result))
}

// claimsOf returns the locks that a command or its result names.
func claimsOf(command lockcmd.Command, result *lockcmd.Result) []lockcmd.Claim {
	if c, ok := command.(*lockcmd.Acquire); ok {
		return c.Claims
	}
	if c, ok := command.(*lockcmd.Convert); ok && cmp.Or(c.Name, result.Name) != "" {
		return []lockcmd.Claim{{Name: cmp.Or(c.Name, result.Name), Mode: c.Mode}}
	}
	return result.Grant.Claims
}

// describeCommand fills in the fields that depend on the type of command. It must never copy a
// token's hash, a nonce or the session key.
func (d *Deriver) describeCommand(r *Record, command lockcmd.Command, result *lockcmd.Result, events []lockcmd.Event) {
	switch c := command.(type) {
	case *lockcmd.Acquire:
		r.Action, r.Owner = actionAcquire, c.Owner
	case *lockcmd.Convert:
		r.Action = actionConvert
	case *lockcmd.Release:
		r.Action, r.Depth = actionRelease, result.Grant.Depth
	case *lockcmd.Renew:
		r.Action = "lock.renew"
	case *lockcmd.Cancel:
		r.Action = "lock.cancel"
	case *lockcmd.OpenSession:
		r.Action = "session.open"
		if result.Outcome == lockcmd.Done {
			r.Details = Details(object{"ttl_ms": c.TTL, "metadata": c.Metadata})
		}
	case *lockcmd.RenewSession:
		r.Action = "session.renew"
	case *lockcmd.CloseSession:
		r.Action = "session.close"
	case *lockcmd.RevokeGrant:
		r.Action, r.Reason, r.Target = "lock.revoke", c.Reason, principalOf(result.Session, events)
	case *lockcmd.RevokeSession:
		r.Action, r.Reason, r.Target = "session.revoke", c.Reason, principalOf(result.Session, events)
	case *lockcmd.RequestRelease:
		r.Action, r.Reason, r.Target = "lock.request_release", c.Reason, principalOf(result.Session, events)
		r.Details = Details(object{"revoke_after_ms": c.RevokeAfter})
	case *lockcmd.ClearTombstone:
		r.Action, r.Target = "lock.clear_tombstone", c.Name
	case *lockcmd.Freeze:
		r.Action, r.Target, r.Reason = "lock.freeze", c.Prefix, c.Reason
	case *lockcmd.Thaw:
		r.Action, r.Target = "lock.thaw", c.Prefix
	case *lockcmd.SetPolicy:
		r.Action = "policy.set"
		if result.Err != nil {
			r.Reason = result.Err.Error()
		}
		if result.Outcome == lockcmd.Done {
			r.Details = Details(d.setPolicy(c.Policy, result.Revision))
		}
	case *lockcmd.CreateToken:
		r.Action, r.Target = "token.create", c.ID
		r.Details = Details(object{"name": c.Name, "expire_time": time.UnixMilli(c.ExpiresAt).UTC().Format(time.RFC3339)})
	case *lockcmd.RevokeToken:
		r.Action, r.Target = "token.revoke", c.ID
	case *lockcmd.RecordAction:
		r.Action, r.Target, r.Result, r.Reason = c.Action, c.Target, c.Result, c.Reason
	case *lockcmd.Bootstrap:
		r.Action, r.Target = "cluster.bootstrap", c.ClusterID
	case *lockcmd.SetLimits:
		r.Action, r.Details = "cluster.set_limits", Details(object{
			"waiters_per_name": c.Limits.WaitersPerName, "grants_per_session": c.Limits.GrantsPerSession,
			"sessions_per_principal": c.Limits.SessionsPerPrincipal,
		})
	case *lockcmd.SetSemantics:
		r.Action, r.Details = "cluster.set_semantics", Details(object{"version": c.Version})
	case *lockcmd.BeginTerm:
		r.Action, r.Details = "cluster.start_grace", Details(object{"cause": c.StartGrace.String(), "grace_ms": c.GracePeriod})
	case *lockcmd.EndGrace:
		r.Action, r.Details = "cluster.end_grace", Details(object{"remaining_ms": result.TTL})
	case *lockcmd.Recover:
		r.Action, r.Details = "cluster.recover", Details(object{"epoch": c.Epoch})
	case *lockcmd.SetMemoryFull:
		r.Action, r.Details = "cluster.set_memory_full", Details(object{"full": c.Full})
	case *lockcmd.EnableSharding:
		r.Action, r.Target, r.Details = "cluster.enable_sharding", c.Name, Details(object{"directory": c.IsDirectory})
	case *lockcmd.AttachDirectory:
		r.Action, r.Target, r.Details = "cluster.attach_directory", c.DirectoryID, Details(object{"epoch": c.DirectoryEpoch})
	case *lockcmd.SetPlacement:
		d.describePlacement(r, c.Placement, result)
	case *lockcmd.Reconcile:
		r.Action = "cluster.reconcile"
	case *lockcmd.SyncTokens:
		r.Action = "token.sync"
	case *lockcmd.UpdateDirectory, *lockcmd.ImportTombstones, *lockcmd.SetCapacity: // have no record
	}
}

func (d *Deriver) describePlacement(r *Record, p lockcmd.Placement, result *lockcmd.Result) {
	details := object{"state": p.State.String(), "generation": strconv.FormatUint(p.Generation, 10)}
	if result.Policy != nil {
		details["policy"] = d.setPolicy(result.Policy.Document(), result.Revision)
	}
	r.Action, r.Namespace, r.Target, r.Details = "namespace.place", p.Namespace, p.Home, Details(details)
}

// principalOf returns the principal of a session that appears in the events, or "".
func principalOf(session lockcmd.SessionID, events []lockcmd.Event) string {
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
