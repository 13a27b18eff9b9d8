package stats

import (
	"cmp"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxMetadataBytes is how much of a session's or grant's metadata is kept.
const maxMetadataBytes = 256

// Holder is an entry in the list of longest holders or worst blockers.
type Holder struct {
	Namespace, Name     string
	lockcmd.GrantHolder // without Claims
	Holding             bool
	BlockedRequests     uint64
	BlockedTime         lockcmd.Millis

	cover string // the longest prefix that covers all claims, which a caller must read to see Metadata
}

func newHolder(namespace, name string, g lockcmd.GrantHolder) Holder {
	cover := g.Claims[0].Name
	for _, c := range g.Claims[1:] {
		for !lockname.InSubtree(c.Name, cover) {
			cover = lockcmd.ParentOf(cover)
		}
	}
	g.Claims, g.Metadata, g.SessionMetadata = nil, truncate(g.Metadata), truncate(g.SessionMetadata)
	return Holder{Namespace: namespace, Name: name, GrantHolder: g, cover: cover}
}

func newBlocker(namespace string, b *lockcmd.Blocking) Holder {
	h := newHolder(namespace, b.Name, b.Holder)
	h.BlockedRequests, h.BlockedTime = uint64(b.Requests), b.Time
	return h
}

func truncate(s string) string {
	if len(s) <= maxMetadataBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxMetadataBytes], "") + "…"
}

func (h Holder) namespace() string { return h.Namespace }

func (h Holder) size() int {
	const overhead = 224
	return overhead + len(h.Namespace) + len(h.Name) + len(h.cover) + len(h.Principal) + len(h.Owner) + len(h.Metadata) + len(h.SessionMetadata)
}

func longestFirst(a, b Holder) int {
	return cmp.Or(cmp.Compare(b.Held, a.Held), cmp.Compare(a.Grant, b.Grant), strings.Compare(a.Name, b.Name))
}

func worstFirst(a, b Holder) int {
	return cmp.Or(cmp.Compare(b.BlockedTime, a.BlockedTime), longestFirst(a, b))
}

type holderKey struct {
	namespace, name string
	session         lockcmd.SessionID // 0 for the longest hold of a lock
}

// holderSet combines the entries of either list.
type holderSet map[holderKey]*Holder

// addHolds keeps the longest hold of each lock.
func (s holderSet) addHolds(holds ...Holder) {
	for i := range holds {
		s.add(holderKey{holds[i].Namespace, holds[i].Name, 0}, &holds[i])
	}
}

// addBlockers sums the blocked time of each lock and session.
func (s holderSet) addBlockers(blockers ...Holder) {
	for i := range blockers {
		s.add(holderKey{blockers[i].Namespace, blockers[i].Name, blockers[i].Session}, &blockers[i])
	}
}

// add must be called for current grants after it has been called for past ones.
func (s holderSet) add(key holderKey, h *Holder) {
	known := s[key]
	if known == nil {
		s[key] = new(*h)
		return
	}
	requests, time := known.BlockedRequests+h.BlockedRequests, known.BlockedTime+h.BlockedTime
	if h.Holding && !known.Holding || h.Held > known.Held {
		*known = *h
	}
	known.BlockedRequests, known.BlockedTime = requests, time
}

func (s holderSet) list() []Holder {
	all := make([]Holder, 0, len(s))
	for _, h := range s {
		all = append(all, *h)
	}
	return all
}
