package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Values of LockSettings.Ordering.
const (
	OrderingOff     = "off"
	OrderingWarn    = "warn"
	OrderingEnforce = "enforce"
)

// MaxPermits is the largest number of permits that a lock policy can give a semaphore.
const MaxPermits = 1_000_000

// LockPolicy applies settings to the subtree of Prefix in Namespace (HF-28.5).
type LockPolicy struct {
	Namespace string `json:"namespace,omitempty"`
	Prefix    string `json:"prefix,omitempty"`
	LockSettings
}

// LockSettings are the limits and defaults of a lock. Durations are in milliseconds, and a zero
// field is not set. The LockPolicy message in auth.proto documents the fields.
type LockSettings struct {
	MinTTL     int64  `json:"min_ttl_ms,omitempty"`
	MaxTTL     int64  `json:"max_ttl_ms,omitempty"`
	MinHold    int64  `json:"min_hold_ms,omitempty"`
	MaxHold    int64  `json:"max_hold_ms,omitempty"`
	LockDelay  int64  `json:"lock_delay_ms,omitempty"`
	MaxWaiters uint32 `json:"max_waiters,omitempty"`
	Permits    uint32 `json:"permits,omitempty"`
	Rank       uint32 `json:"rank,omitempty"`
	Ordering   string `json:"ordering,omitempty"`
	Resize     uint32 `json:"resize,omitempty"` // not inherited; see Policy.Resize
}

// HasLockPolicies reports whether Lock can return anything but the zero value.
func (p *Policy) HasLockPolicies() bool { return len(p.document.Locks) > 0 }

// Lock returns the settings of a lock name. Each field comes from the longest matching prefix that
// sets it, and at equal length from the named namespace instead of the wildcard. It does not allocate.
func (p *Policy) Lock(namespace, name string) (s LockSettings) {
	own, shared := p.locks[namespace], p.locks[Wildcard]
	if own == nil && shared == nil {
		return s
	}
	for {
		s.inherit(own[name])
		s.inherit(shared[name])
		if name == "" {
			return s
		}
		name = name[:max(0, strings.LastIndexByte(name, '/'))]
	}
}

// Resize returns the size that an operator has imposed on the semaphore with exactly this name, or 0 (HF-27.11).
func (p *Policy) Resize(namespace, name string) uint32 {
	if s := p.locks[namespace][name]; s != nil {
		return s.Resize
	}
	return 0
}

// Resizes reports whether an entry sets Resize.
func (d Document) Resizes() bool {
	return slices.ContainsFunc(d.Locks, func(l LockPolicy) bool { return l.Resize != 0 })
}

// MaxHoldBelow returns the smallest max_hold of the entries whose prefix is below a lock name, or 0.
func (p *Policy) MaxHoldBelow(namespace, name string) int64 {
	own, shared := p.maxHoldBelow[[2]string{namespace, name}], p.maxHoldBelow[[2]string{Wildcard, name}]
	return min(cmp.Or(own, shared), cmp.Or(shared, own))
}

// inherit fills in the fields that are not set. from may be nil.
func (s *LockSettings) inherit(from *LockSettings) {
	if from == nil {
		return
	}
	*s = LockSettings{
		cmp.Or(s.MinTTL, from.MinTTL), cmp.Or(s.MaxTTL, from.MaxTTL),
		cmp.Or(s.MinHold, from.MinHold), cmp.Or(s.MaxHold, from.MaxHold),
		cmp.Or(s.LockDelay, from.LockDelay), cmp.Or(s.MaxWaiters, from.MaxWaiters),
		cmp.Or(s.Permits, from.Permits), cmp.Or(s.Rank, from.Rank), cmp.Or(s.Ordering, from.Ordering),
		s.Resize,
	}
}

// compileLocks indexes the lock policies, and rejects bounds that contradict each other, including
// inherited ones.
func (p *Policy) compileLocks() *Error {
	p.locks = map[string]map[string]*LockSettings{}
	p.maxHoldBelow = map[[2]string]int64{}
	for i, l := range p.document.Locks {
		if p.locks[l.Namespace] == nil {
			p.locks[l.Namespace] = map[string]*LockSettings{}
		}
		p.locks[l.Namespace][l.Prefix] = &p.document.Locks[i].LockSettings
		for end := range len(l.Prefix) {
			if l.Prefix[end] == '/' && l.MaxHold > 0 {
				ancestor := [2]string{l.Namespace, l.Prefix[:end]}
				p.maxHoldBelow[ancestor] = min(l.MaxHold, cmp.Or(p.maxHoldBelow[ancestor], l.MaxHold))
			}
		}
	}
	return checkList("locks", p.document.Locks, MaxLockPolicies, func(l LockPolicy) *Error {
		s := p.Lock(l.Namespace, l.Prefix)
		return cmp.Or(checkBounds("ttl", s.MinTTL, s.MaxTTL), checkBounds("hold", s.MinHold, s.MaxHold))
	})
}

func checkBounds(what string, low, high int64) *Error {
	if high == 0 || low <= high {
		return nil
	}
	return &Error{Field: "min_" + what, Problem: fmt.Sprintf("%v exceeds the max_%s of %v for this prefix", duration(low), what, duration(high))}
}

func (l LockPolicy) validate() *Error {
	const second, day = 1000, 24 * 3600 * 1000
	switch {
	case l.LockSettings == LockSettings{}:
		return &Error{Problem: "sets no limit or default"}
	case l.Permits > MaxPermits:
		return &Error{"permits", fmt.Sprintf("%d permits", l.Permits), fmt.Sprintf("at most %d", MaxPermits)}
	case l.Resize > MaxPermits:
		return &Error{"resize", fmt.Sprintf("%d permits", l.Resize), fmt.Sprintf("at most %d", MaxPermits)}
	case l.Resize != 0 && (l.Namespace == Wildcard || l.Prefix == ""):
		return &Error{"resize", "applies to one semaphore", "a namespace other than *, and the semaphore's name as the prefix"}
	case l.Ordering != "" && l.Ordering != OrderingOff && l.Ordering != OrderingWarn && l.Ordering != OrderingEnforce:
		return &Error{"ordering", fmt.Sprintf("unknown mode %.40q", l.Ordering), "off, warn or enforce"}
	}
	return cmp.Or(
		checkScope(l.Namespace, l.Prefix),
		checkDuration("min_ttl", l.MinTTL, 1, day, "up to 24h"),
		checkDuration("max_ttl", l.MaxTTL, second, day, "1s to 24h"),
		checkDuration("min_hold", l.MinHold, 1, 30*day, "up to 30 days"),
		checkDuration("max_hold", l.MaxHold, 100, 30*day, "100ms to 30 days"),
		checkDuration("lock_delay", l.LockDelay, 1, 60*second, "up to 60s"),
	)
}

func checkDuration(field string, ms, low, high int64, allowed string) *Error {
	if ms == 0 || low <= ms && ms <= high {
		return nil
	}
	return &Error{field, fmt.Sprintf("%v is out of range", duration(ms)), allowed}
}

func duration(ms int64) string { return strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64) + "s" }

func (l LockPolicy) clone() LockPolicy {
	l.Namespace, l.Prefix, l.Ordering = strings.Clone(l.Namespace), strings.Clone(l.Prefix), strings.Clone(l.Ordering)
	return l
}
