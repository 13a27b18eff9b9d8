package audit

import (
	"net"
	"strings"
	"sync"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

const (
	// denialsPerLevel bounds the records of one flush at each level of detail.
	denialsPerLevel = 50
	// denialsPerPrincipal is one principal's part of them. Unauthenticated callers count as one principal.
	denialsPerPrincipal = 10
	// maxDenialField bounds each string of a denial, since the client controls several of them.
	maxDenialField = 512
)

// Denial describes a request that this node rejected without writing to the Raft log.
type Denial struct {
	// Unauthenticated distinguishes a missing or invalid credential from a missing permission.
	Unauthenticated bool
	// Principal is empty if the caller is unknown.
	Principal string
	// Method is the RPC procedure or HTTP path.
	Method string
	// Remote is the client's address.
	Remote          string
	Namespace, Name string
	// Reason must not contain a credential.
	Reason string
}

// Deny records a denial without blocking. Denials that arrive within one second are merged if they
// are identical. If there are many different ones, they lose detail but are still counted (HF-17.2).
func (l *Log) Deny(d Denial) {
	if host, _, err := net.SplitHostPort(d.Remote); err == nil {
		d.Remote = host
	}
	for _, s := range []*string{&d.Principal, &d.Method, &d.Remote, &d.Namespace, &d.Name, &d.Reason} {
		*s = strings.Clone((*s)[:min(len(*s), maxDenialField)])
	}
	l.denials.add(d)
}

// denialSet merges denials in bounded memory. It is safe for concurrent use.
type denialSet struct {
	mu        sync.Mutex
	records   []activity.Record
	positions map[Denial]int // into records
	counts    map[string]int // of records, by principal
}

func (s *denialSet) add(d Denial) {
	const merged = "details omitted: too many denials"
	levels := [...]Denial{
		d,
		{Principal: d.Principal, Remote: d.Remote, Reason: merged},
		{Principal: d.Principal, Reason: merged},
		{Reason: merged},
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for level, key := range levels {
		key.Unauthenticated = d.Unauthenticated
		if i, ok := s.positions[key]; ok {
			s.records[i].Count++
			return
		}
		// Both limits always leave room at the last level, which has two keys.
		if len(s.records) < (level+1)*denialsPerLevel && s.counts[key.Principal] < (level+1)*denialsPerPrincipal {
			s.insert(key)
			return
		}
	}
}

func (s *denialSet) insert(key Denial) {
	r := activity.Record{
		Category: activity.Denials, Time: now(), Principal: key.Principal, Action: "request", Result: activity.PermissionDenied,
		Namespace: key.Namespace, Target: key.Method, Reason: key.Reason, Remote: key.Remote, Count: 1,
	}
	if key.Unauthenticated {
		r.Result = activity.Unauthenticated
	}
	if key.Name != "" {
		r.Locks = []activity.Lock{{Name: key.Name}}
	}
	if s.positions == nil {
		s.positions, s.counts = map[Denial]int{}, map[string]int{}
	}
	s.counts[key.Principal]++
	s.positions[key] = len(s.records)
	s.records = append(s.records, r)
}

func (s *denialSet) drain() []activity.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	records := s.records
	s.records, s.positions, s.counts = nil, nil, nil
	return records
}
