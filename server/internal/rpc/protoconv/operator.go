package protoconv

import (
	"cmp"
	"fmt"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// This file converts the commands, views and errors of HF-28.

// maxReasonBytes limits the reason of a freeze or release request, which many responses repeat.
const maxReasonBytes = 1 << 10

func requestReleaseCommand(req *v1.RequestReleaseRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	var root fieldPath
	revokeAfter, err := root.parseDuration("revoke_after", req.GetRevokeAfter(), 0)
	command := &lockcmd.RequestRelease{
		Principal: sender.Principal, Groups: sender.Groups,
		Grant: lockcmd.GrantID(req.GetGrantId()), Session: lockcmd.SessionID(req.GetSessionId()),
		Namespace: req.GetNamespace(), Reason: req.GetReason(), RevokeAfter: revokeAfter,
	}
	return command, cmp.Or(root.checkGrantID(req.GetGrantId()), CheckSessionID(req.GetSessionId()),
		checkNamespace(req.GetNamespace()), root.checkString("reason", req.GetReason(), maxReasonBytes), err)
}

func clearTombstoneCommand(req *v1.ClearTombstoneRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	namespace, err := ParseNamespace(req.GetNamespace())
	command := &lockcmd.ClearTombstone{
		Principal: sender.Principal, Groups: sender.Groups, Grant: lockcmd.GrantID(req.GetGrantId()), Namespace: namespace, Name: req.GetName(),
	}
	return command, cmp.Or(fieldPath{}.checkGrantID(req.GetGrantId()), CheckName(req.GetName()), err)
}

func freezeCommand(req *v1.FreezeRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	if req.GetReason() == "" { // this also keeps an empty request from freezing the default namespace
		return nil, apierror.Invalid("reason", "missing", fmt.Sprintf("1 to %d bytes", maxReasonBytes))
	}
	if strings.HasSuffix(req.GetPrefix(), "*") { // a valid name, but almost certainly meant as a pattern
		return nil, apierror.Invalid("prefix", fmt.Sprintf("%q ends with *", apierror.Truncate(req.GetPrefix())),
			"use a lock name, which matches itself and all names below it")
	}
	if err := slips.Prefix(req.GetPrefix()); err != nil && CheckPrefix(req.GetPrefix()) == nil {
		return nil, apierror.Invalid("prefix", fmt.Sprintf("%q %v", apierror.Truncate(req.GetPrefix()), err), "")
	}
	namespace, err := ParseNamespace(req.GetNamespace())
	command := &lockcmd.Freeze{
		Principal: sender.Principal, Groups: sender.Groups, Namespace: namespace, Prefix: req.GetPrefix(), Reason: req.GetReason(),
	}
	return command, cmp.Or(CheckPrefix(req.GetPrefix()), err, fieldPath{}.checkString("reason", req.GetReason(), maxReasonBytes))
}

func thawCommand(req *v1.ThawRequest, sender Sender) (lockcmd.Command, *v1.Error) {
	namespace, err := ParseNamespace(req.GetNamespace())
	command := &lockcmd.Thaw{Principal: sender.Principal, Groups: sender.Groups, Namespace: namespace, Prefix: req.GetPrefix()}
	return command, cmp.Or(CheckPrefix(req.GetPrefix()), err)
}

// Freeze converts a freeze that was read at cluster time now. It returns nil for nil.
func Freeze(f *lockcmd.FreezeView, now lockcmd.Millis) *v1.Freeze {
	if f == nil {
		return nil
	}
	return &v1.Freeze{Prefix: f.Prefix, Reason: f.Reason, Principal: f.Principal, Age: toDuration(now - f.Since)}
}

func toReleaseNotice(n *lockcmd.ReleaseNotice) *v1.ReleaseNotice {
	switch {
	case n == nil:
		return nil
	case n.ByOperator:
		return &v1.ReleaseNotice{Cause: v1.ReleaseCause_RELEASE_CAUSE_OPERATOR, Reason: activity.NoticeReason(n), DeadlineMs: n.Deadline}
	}
	return &v1.ReleaseNotice{Cause: v1.ReleaseCause_RELEASE_CAUSE_CONTENTION}
}

// PendingReleaseRequest returns the message with which a new event stream repeats a release request.
func PendingReleaseRequest(g *lockcmd.GrantInfo, stamp *v1.Stamp) *v1.EventsResponse {
	return &v1.EventsResponse{
		Kind: v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED, Grant: toGrant(g), Detail: activity.NoticeReason(g.Notice), Stamp: stamp,
	}
}

func tooManyFreezesError(a Applied) *v1.Error {
	scope := "the namespace"
	if a.Limit >= lockcmd.MaxFreezes {
		scope = "the cluster"
	}
	detail := withLimit(apierror.New(apierror.QuotaExceeded, scope, a.Limit, "freezes"), a, scope, "freezes")
	detail.Hint = "thaw some prefixes, and freeze their common ancestor instead; any remaining room is kept for other teams and for operators"
	return detail
}
