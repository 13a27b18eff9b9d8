package ratelimit

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// maxEventStreams bounds the Events streams of one session on one node, because each encodes every
// event. An SDK needs one, but a node may take 40s to notice that an earlier one is dead.
const maxEventStreams = 32

type streamLimit struct {
	tenantKey
	max   uint32 // 0 means unlimited
	quota string // see tenantLimit
}

// OpenWatch counts a WatchLocks stream until release is called, or returns QUOTA_EXCEEDED (HF-16.7).
// The caller must have been authorized for the namespace.
func (l *Limiter) OpenWatch(principal, namespace string) (release func(), rejection *v1.Error) {
	p := l.policy()
	own, shared := p.PrincipalQuota(principal), p.NamespaceQuota(namespace)
	return l.openStream(apierror.QuotaExceeded,
		streamLimit{tenantKey{watches, principalScope, principal}, own.MaxWatches, own.Principal},
		streamLimit{tenantKey{watches, namespaceScope, namespace}, shared.MaxWatches, shared.Namespace})
}

// OpenEvents counts an Events stream until release is called, or returns RATE_LIMITED (HF-16.8). Each
// principal has its own count, so the caller need not have checked who owns the session.
func (l *Limiter) OpenEvents(principal string, session lockcmd.SessionID) (release func(), rejection *v1.Error) {
	name := fmt.Sprintf("%d of %s", session, cmp.Or(principal, "an anonymous client"))
	return l.openStream(apierror.RateLimited, streamLimit{tenantKey: tenantKey{events, sessionScope, name}, max: maxEventStreams})
}

// openStream counts unlimited streams too, so that a quota that is added later includes them.
func (l *Limiter) openStream(reason v1.ErrorReason, limits ...streamLimit) (release func(), rejection *v1.Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range limits {
		if s.max > 0 && l.streams[s.tenantKey] >= int(s.max) {
			l.throttled.WithLabelValues(s.resource.label, s.scope, s.quota).Inc()
			return nil, &v1.Error{
				Reason:  reason,
				Message: fmt.Sprintf("%s has reached its limit of %d %s on this node", s.tenantKey, s.max, s.resource.noun),
				Limit:   fmt.Sprintf("at most %d %s", s.max, s.resource.noun),
				Hint:    "close the streams that are no longer needed",
			}
		}
	}
	for _, s := range limits {
		l.streams[s.tenantKey]++
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, s := range limits {
			l.streams.decrement(s.tenantKey)
		}
	}, nil
}

// NamespaceOf returns the namespace of a session of the principal, or "" if this node knows none.
func (l *Limiter) NamespaceOf(principal string, session lockcmd.SessionID) (namespace string) {
	l.view(func(t locktable.Table) {
		if s, ok := view.Session(t, session); ok && s.Principal == principal {
			namespace = s.Namespace
		}
	})
	return namespace
}

// NamespaceOfCommand returns the namespace in which a command will run, or "" if it will be denied or
// this node does not know its session.
func (l *Limiter) NamespaceOfCommand(command lockcmd.Command) (namespace string) {
	l.view(func(t locktable.Table) {
		namespace = view.Classify(t, command, t.AdmissionState().Policy.For(command.Sender())).Namespace
	})
	return namespace
}
