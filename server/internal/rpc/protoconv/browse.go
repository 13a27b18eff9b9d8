package protoconv

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Listing identifies a method whose page tokens contain the position at which a page starts.
type Listing string

// The listings of BrowseService.
const (
	Namespaces  Listing = "n:"
	Children    Listing = "c:"
	Matches     Listing = "m:"
	QuotaUsages Listing = "q:"
)

// PageRequest is a request for one page.
type PageRequest interface {
	GetPageSize() uint32
	GetPageToken() string
}

// Token returns the token for a position, or "" if the position is empty.
func (l Listing) Token(position string) string {
	if position == "" {
		return ""
	}
	return encodePageToken(string(l), position)
}

// Parse returns the position of a page, which is empty for the first, and its size.
func (l Listing) Parse(req PageRequest) (position string, size int, err *v1.Error) {
	size, sizeErr := ParsePageSize(req.GetPageSize())
	position, err = decodeTokenUpTo(2*policy.MaxSubjectBytes, string(l), req.GetPageToken()) // fits a principal
	return position, size, cmp.Or(sizeErr, err)
}

const waitTokenPrefix = "w:"

// WaitPageToken returns the token for the page that follows the request with the given arrival.
func WaitPageToken(last lockcmd.Index) string {
	return encodePageToken(waitTokenPrefix, fmt.Sprint(last.Entry, last.Offset))
}

// ParseWaitPageToken returns the arrival after which a page starts, or zero for the first page.
func ParseWaitPageToken(req *v1.ListWaitsRequest) (after lockcmd.Index, err *v1.Error) {
	last, err := decodePageToken(waitTokenPrefix, req.GetPageToken())
	if last == "" {
		return after, err
	}
	if _, scanErr := fmt.Sscan(last, &after.Entry, &after.Offset); scanErr != nil || req.GetSample() {
		return after, invalidPageToken()
	}
	return after, nil
}

// CheckParent validates an optional parent field.
func CheckParent(parent string) *v1.Error {
	if parent == "" {
		return nil
	}
	return fieldPath{}.checkName("parent", parent)
}

// CheckQuery validates a required query field.
func CheckQuery(query string) *v1.Error {
	if query == "" {
		return apierror.Invalid("query", "missing", "at least 1 byte")
	}
	return fieldPath{}.checkString("query", query, lockname.MaxNameBytes)
}

// CheckTarget validates a required session_id field, and optional grant_id and namespace fields.
func CheckTarget(session uint64, grant int64, namespace string) *v1.Error {
	return cmp.Or(CheckSessionID(session), fieldPath{}.checkGrantID(cmp.Or(grant, 1)), checkNamespace(namespace))
}

// LockSummary converts a summary that was read at cluster time now.
func LockSummary(l *view.LockSummary, now lockcmd.Millis) *v1.LockSummary {
	out := &v1.LockSummary{
		Name: l.Name, HasChildren: l.HasChildren, Restricted: l.Restricted, Mode: modes[l.Mode],
		HoldersTotal: uint32(l.Holders), WaitersTotal: uint32(l.Waiters), TombstonesTotal: uint32(l.Tombstones),
		Permits: l.Semaphore.Permits, PermitsTaken: l.Semaphore.Taken,
	}
	if l.Oldest != nil {
		out.OldestHolder = toHolder(l.Oldest, now)
	}
	return out
}

// Waits converts waits that were read at cluster time now.
func Waits(waits []view.WaitView, now lockcmd.Millis) (out []*v1.Wait) {
	for i := range waits {
		wait := &v1.Wait{Waiter: Waiter(&waits[i].Waiter, now), BlockersTotal: uint32(waits[i].BlockersTotal)}
		wait.ParentGrantIds, wait.GroupSize = toGrantIDs(waits[i].Waiter.Parents), uint32(waits[i].GroupSize)
		for j := range waits[i].Blockers {
			wait.Blockers = append(wait.Blockers, WaitStep(&waits[i].Blockers[j], now))
		}
		out = append(out, wait)
	}
	return out
}

// HeldGrants converts grants that were read at cluster time now.
func HeldGrants(grants []view.HolderView, now lockcmd.Millis) (out []*v1.HeldGrant) {
	for i := range grants {
		out = append(out, &v1.HeldGrant{Holder: toHolder(&grants[i], now), LockDelay: toDuration(grants[i].LockDelay)})
	}
	return out
}

// SetSessionDetails fills in resp from details that were read at cluster time now.
func SetSessionDetails(resp *v1.GetSessionResponse, d *view.SessionDetails, now lockcmd.Millis) {
	resp.Session, resp.Grants, resp.Waits = Session(&d.Session, now), HeldGrants(d.Grants, now), Waits(d.Waits, now)
	if d.Ended != lockcmd.NotEnded {
		resp.Ended, resp.Detail, resp.Session.ExpiresIn = endReasons[d.Ended], d.Detail, toDuration(0)
	}
}

// PredictedOutcome converts an outcome that was predicted at cluster time now.
func PredictedOutcome(p *view.PredictedOutcome, now lockcmd.Millis) *v1.PredictedOutcome {
	return &v1.PredictedOutcome{Waiter: Waiter(&p.Waiter, now), Outcome: outcomes[p.Outcome], Delay: toDuration(p.Delay)}
}

// QuotaUsage reads the usage and quota of a namespace or principal.
func QuotaUsage(t locktable.Table, scope lockcmd.QuotaScope, name string) *v1.QuotaUsage {
	u := t.Usage(scope, name)
	out := &v1.QuotaUsage{Sessions: uint64(u.Sessions), Grants: uint64(u.Grants), Waiters: uint64(u.Waiters), Bytes: uint64(u.Bytes)}
	var q policy.Quota
	if scope == lockcmd.NamespaceScope {
		out.Namespace, q = name, t.AdmissionState().Policy.NamespaceQuota(name)
	} else {
		out.Principal, q = name, t.AdmissionState().Policy.PrincipalQuota(name)
	}
	out.Quota = policyproto.QuotaToProto(q)
	return out
}
