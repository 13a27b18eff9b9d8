// Package model is an executable reference implementation of sections 1 to 8, 12, 15.1 to 15.4,
// 16.1 and 32.1 to 32.7 of docs/reference/semantics.md. Tests apply the same batches to the model
// and to the server's lock table and compare the results.
//
// The model must not share code with the lock table, or a bug could affect both and go unnoticed.
// It favors simplicity over speed: state is kept in plain slices, and derived values are recomputed
// on every use. Start reading at [Table.Apply].
package model

import (
	"cmp"
	"slices"
	"strings"
)

// Inputs and outputs of the model. Kinds, outcomes, rejections and end reasons are plain strings.
// Most fields mirror those documented in command.go and result.go of server/internal/locktable.
type (
	Millis = int64 // cluster time
	Index  struct {
		Entry  uint64
		Offset uint32
	}
	Owner struct { // HF-2.4
		Session uint64
		Key     string
	}
	GrantRef struct { // HF-5.4
		Grant   int64
		Session uint64
	}
	Mode  uint8
	Claim struct {
		Name string
		Mode Mode

		Permits, Take uint32 // HF-27.1
		Numbered      bool   // HF-27.10
		Slots         Slots
	}
	Limits struct{ WaitersPerName, GrantsPerSession, SessionsPerPrincipal uint32 } // HF-12
	Tuning struct {
		Work         int // units of backlog work per batch (HF-2.3a)
		PassLimit    int // passes after which a waiter gets the highest rank (HF-4.6)
		DedupEntries int // deduplication entries per session (HF-7.2)
		Declarations int // each of the three limits of 256 in HF-29.10
		Deadlocks    int // deadlock reports retained (HF-8.5)
		Sessions     int // ended sessions retained (HF-2.3)
		Tokens       int // API tokens, and revoked ones retained (HF-15.4)
	}
	Batch struct {
		Index    uint64
		Stamp    Millis
		Commands []Command
		Version  uint32
	}
	Command struct { // Kind determines which fields are used
		Kind, Principal, Namespace, Nonce, Owner, Metadata, Name, Reason string
		Session, Request, Acked, SessionKey                              uint64
		TokenOffset                                                      uint32
		Claims                                                           []Claim
		Parents, Enclosing                                               []GrantRef
		Wait, Lease, MaxHold, LockDelay, TTL                             Millis
		Priority                                                         int32
		ReleaseOwner, NoReentry, Abandon, Full                           bool
		Grant, TokenFloor                                                int64
		Mode                                                             Mode
		Number                                                           uint32
		Limits                                                           Limits
		Declaration                                                      Declaration
		Groups                                                           []string
		Policy                                                           Policy
		CheckRevision                                                    bool
		Revision                                                         uint64
		Token                                                            APIToken

		MinHold                        Millis // HF-28
		ShortenAfter                   uint64
		WaiveMinHold, NotifyContention bool
		SetMetadata                    bool // HF-5.7
		Cached, Provisional            bool // HF-32.1, HF-32.5

		Sharding *ShardingArguments // set only for the commands of HF-30
	}
	GrantInfo struct {
		ID, Token                                       int64
		Claims                                          []Claim
		Depth                                           uint32
		SessionDeadline, LeaseDeadline, MaxHoldDeadline Millis
		Parents                                         []int64
		Notice                                          Notice
		Cached, WasCached                               bool // HF-32.7
	}
	Blocker struct {
		Kind, Name string // Kind is "holder", "tombstone" or "waiter"
		Mode       Mode
		Take       uint32
		Owner      Owner
		Grant      int64
		Request    uint64
		Arrival    Index
		Reason     string // of a freeze
		ForMove    bool   // the freeze is a drain
	}
	Step struct {
		Owner   Owner
		Request uint64
		Arrival Index
		Name    string
		Mode    Mode
	}
	Result struct {
		At, Arrival                             Index
		Outcome, Rejection, Ended, Detail, Name string
		First, Session, Floor, Revision         uint64
		TTL, SessionDeadline                    Millis
		Grant                                   GrantInfo
		Position, BlockersTotal                 int
		Blockers                                []Blocker
		Cycle                                   []Step
		Limit                                   uint32
		Cause                                   string // of SUSPENDED (HF-4.14), or of a failure (HF-4.15)
		Quota                                   string // for example, "5 grants per namespace"
	}
	Event struct {
		Principal       string
		Kind, Namespace string
		Owner           Owner
		Request         uint64
		Arrival, Victim Index
		Converts        int64
		Claims          []Claim
		Result          Result
	}
	Effects struct {
		Time    Millis
		Results []Result
		Events  []Event
		Backlog bool
	}
)

func (a Index) compare(b Index) int {
	return cmp.Or(cmp.Compare(a.Entry, b.Entry), cmp.Compare(a.Offset, b.Offset))
}

func (a Owner) compare(b Owner) int {
	return cmp.Or(cmp.Compare(a.Session, b.Session), strings.Compare(a.Key, b.Key))
}

// Lock modes (HF-3.1). join relies on each mode being listed after all the modes that it covers.
const (
	None Mode = iota
	IS
	IX
	S
	SIX
	X
)

var compatibility = map[[2]Mode]bool{
	{IS, IS}: true, {IS, IX}: true, {IS, S}: true, {IS, SIX}: true, {IX, IS}: true, {IX, IX}: true,
	{S, IS}: true, {S, S}: true, {SIX, IS}: true,
}

func compatible(a, b Mode) bool { return a == None || b == None || compatibility[[2]Mode{a, b}] }

func covers(a, b Mode) bool {
	return a == b || b == None || a == X || a == SIX && b != X || a > IS && b == IS
}

// join returns the weakest mode that covers both a and b.
func join(a, b Mode) Mode {
	m := None
	for !covers(m, a) || !covers(m, b) {
		m++
	}
	return m
}

func modeOf(claims []Claim, name string) Mode {
	return find(claims, func(c Claim) bool { return c.Name == name }).Mode
}

// withClaim returns claims, sorted by name, with mode joined into the claim on name.
func withClaim(claims []Claim, name string, mode Mode) []Claim {
	c := claimOn(claims, name)
	c.Name, c.Mode = name, join(mode, c.Mode)
	return sorted(append(without(claims, func(c Claim) bool { return c.Name == name }), c), byName)
}

// withImplied returns the explicit claims plus the claims that they imply on ancestors (HF-3.3).
func withImplied(explicit []Claim) (all []Claim) {
	for _, c := range explicit {
		implied := IX
		if c.Mode == S || c.Mode == IS {
			implied = IS
		}
		for i := range c.Name {
			if c.Name[i] == '/' {
				all = withClaim(all, c.Name[:i], implied)
			}
		}
		all = withClaim(all, c.Name, c.Mode)
	}
	for i, c := range all {
		all[i] = claimOn(explicit, c.Name)
		all[i].Name, all[i].Mode = c.Name, c.Mode
	}
	return all
}

// find returns the first matching element, or the zero value. Like the helpers below, it does not
// modify its argument.
func find[T any](list []T, match func(T) bool) (none T) {
	if i := slices.IndexFunc(list, match); i >= 0 {
		return list[i]
	}
	return none
}

func without[T any](list []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), match)
}

func drop[T comparable](list []T, x T) []T { return without(list, func(y T) bool { return x == y }) }

func sorted[T any](list []T, compare func(a, b T) int) []T {
	list = slices.Clone(list)
	slices.SortStableFunc(list, compare)
	return list
}
