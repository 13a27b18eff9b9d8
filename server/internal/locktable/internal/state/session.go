package state

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// AttachSession initializes a session's derived state and indexes it.
func (st *State) AttachSession(s *Session) {
	s.NS = st.EnsureNamespace(s.Namespace)
	s.NS.Sessions++
	s.Waits.LinksOf = func(r *Request) *list.Links[*Request] { return &r.SessionLinks }
	s.Timer = Timer{Kind: SessionTimer, ID: lockcmd.Index{Entry: uint64(s.ID)}}
	st.Sessions[s.ID] = s
	s.Tenant = st.EnsureTenant(s.Namespace, s.Principal)
	s.Tenant.ChargeBytes(s.Bytes())
	if s.Alive() {
		s.Tenant.Charge(lockcmd.Usage{Sessions: 1})
	}
}

// InNamespace reports whether s exists and is in the namespace that a command expects. An empty
// namespace matches any.
func (s *Session) InNamespace(namespace string) bool {
	return s != nil && (namespace == "" || namespace == s.Namespace)
}

// IsEvicted reports whether the service has ended the session for reasons that have nothing to do with its client.
func (s *Session) IsEvicted() bool { return s.Ended == lockcmd.Restored || s.Ended == lockcmd.Moved }

func (st *State) SessionsByID() []*Session {
	return slices.SortedFunc(maps.Values(st.Sessions), func(a, b *Session) int { return cmp.Compare(a.ID, b.ID) })
}

// EachGrant yields the session's grants in ID order, including ending ones.
func (s *Session) EachGrant() iter.Seq[*Grant] {
	return func(yield func(*Grant) bool) {
		grants := &s.NS.State.Store.Grants
		for n := s.Grants.First; n != 0; {
			g := grants.At(n)
			n = g.Links.Next
			if !yield(g) {
				return
			}
		}
	}
}

// Session returns a live or retained session, or nil. It caches the last lookup, so views must not
// call it.
func (st *State) Session(id lockcmd.SessionID) *Session {
	if s := st.cachedSession; s != nil && s.ID == id && !s.Dropped {
		return s
	}
	s := st.Sessions[id]
	if s != nil {
		st.cachedSession = s
	}
	return s
}

func OpenSessionNonce(c *lockcmd.OpenSession) NonceKey {
	return NonceKey{Principal: c.Principal, Namespace: c.Namespace, Nonce: c.Nonce}
}

func AcquireNonce(c *lockcmd.Acquire) NonceKey {
	return NonceKey{Acquire: true, Principal: c.Principal, Namespace: c.Namespace, Nonce: c.Nonce}
}

func CancelNonce(c *lockcmd.Cancel) NonceKey {
	return NonceKey{Acquire: true, Principal: c.Principal, Namespace: c.Namespace, Nonce: c.Nonce}
}

// Clone returns a copy that shares no memory with the log entry.
func (k NonceKey) Clone() NonceKey {
	k.Principal, k.Namespace = strings.Clone(k.Principal), strings.Clone(k.Namespace)
	k.Nonce = strings.Clone(k.Nonce)
	return k
}
