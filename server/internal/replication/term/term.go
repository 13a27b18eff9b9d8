// Package term decides how a leader's term begins: under which semantics version, above which fencing token, and
// whether in a grace period (HF-6.5, HF-23.10).
//
// A leader cannot know that its disk is current, so it raises the token counter to the clock. It uses the latest
// time that a majority of the voters have reached, because one fast clock could otherwise put the counter so far
// ahead that later terms could not raise it. Members poll each other every second, so a failover normally finds
// the readings that it needs, and waits for no node.
package term

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	// maxSpread is the largest difference between clocks that saves the wait for the other voters.
	maxSpread = 500 * time.Millisecond
	// clockTimeout limits the wait for the clocks of a majority, which has just elected this node.
	clockTimeout  = 2 * time.Second
	retryInterval = 20 * time.Millisecond
)

// Member is what the leader knows of a member, including itself.
type Member struct {
	Voter bool
	// Up is set if the member has responded within the last few seconds, and Down if the last poll failed.
	Up, Down bool
	// MaxVersion is the highest semantics version that it supports, or 0 if it has never responded.
	MaxVersion uint32
	// Clock is its last clock reading plus the time since, or zero if it has reported none.
	Clock time.Time
}

// Config configures an Opener.
type Config struct {
	// GracePeriod is the length of the grace periods that start while this node leads. 0 disables them.
	GracePeriod time.Duration
	// GraceCause returns the reason to begin a term with a grace period, or NoGrace.
	GraceCause func() lockcmd.GraceCause
	// Survey returns the members. Unless enough accepts what is known, it polls them until it does, or until each has
	// responded or failed.
	Survey func(ctx context.Context, enough func([]Member) bool) []Member
	Logger *slog.Logger
}

// Opener builds the first commands of a cluster and of each term. It is safe for concurrent use.
type Opener struct{ config Config }

// NewOpener returns an Opener.
func NewOpener(config Config) *Opener { return &Opener{config: config} }

// Bootstrap sets the token floor of a new cluster, and returns the commands of its first entry. The cluster starts
// in the grace period, unless a member is known to be too old for that. If all members respond, it also starts with the
// highest semantics version, so that it refuses no request once it is ready.
func (o *Opener) Bootstrap(ctx context.Context, first *lockcmd.Bootstrap) []lockcmd.Command {
	members := o.survey(ctx, func(members []Member) bool { return all(members, isUp) })
	first.TokenFloor = max(o.floor(members), uint64(lockcmd.FirstToken(0)-1)) // 0 would mean semantics version 0
	if slices.ContainsFunc(members, isOld) {
		return []lockcmd.Command{first}
	}
	commands := []lockcmd.Command{first, o.beginTerm(first.TokenFloor, lockcmd.GraceOfNewCluster)}
	if all(members, isUp) {
		commands = append(commands, &lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion})
	}
	return commands
}

// Open returns the commands that must precede all others of a term, given the active semantics version. It
// activates the highest version if all members support it, and returns nothing if BeginTerm is not available.
func (o *Opener) Open(ctx context.Context, active uint32) (commands []lockcmd.Command) {
	if active < new(lockcmd.BeginTerm).MinVersion() {
		blocks := func(m Member) bool { return m.Down || isOld(m) }
		members := o.config.Survey(ctx, func(members []Member) bool { return all(members, isUp) || slices.ContainsFunc(members, blocks) })
		if !all(members, isUp) || slices.ContainsFunc(members, isOld) {
			return nil
		}
		commands = []lockcmd.Command{&lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion}}
	}
	return append(commands, o.beginTerm(o.floor(o.survey(ctx, majorityAgrees)), o.config.GraceCause()))
}

func (o *Opener) beginTerm(floor uint64, grace lockcmd.GraceCause) *lockcmd.BeginTerm {
	return &lockcmd.BeginTerm{TokenFloor: floor, GracePeriod: o.config.GracePeriod.Milliseconds(), StartGrace: grace}
}

// survey repeats Config.Survey until a majority of the voters has responded, or clockTimeout has passed.
func (o *Opener) survey(ctx context.Context, enough func([]Member) bool) []Member {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	for {
		members := o.config.Survey(ctx, enough)
		if count(members, func(m Member) bool { return m.Voter && m.Up }) >= majority(members) {
			return members
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			o.config.Logger.Warn("a majority of the voters has not reported its clocks; using the slowest known clock for fencing tokens")
			return members
		}
	}
}

// floor returns the latest time that a majority of the voters has reached, or the earliest known time if fewer
// have reported one.
func (o *Opener) floor(members []Member) uint64 {
	clocks := clocksOf(members, isUp)
	if len(clocks) < majority(members) {
		clocks = clocksOf(members, func(Member) bool { return true })
	}
	if len(clocks) == 0 { // this node has been demoted meanwhile
		return 0
	}
	now := clocks[min(majority(members), len(clocks))-1]
	floor, ok := lockcmd.BootstrapFloor(now.UnixMicro())
	if !ok {
		o.config.Logger.Warn("the clock is wrong, so fencing tokens may be below those of lost data", "clock", now)
	}
	return floor
}

// majorityAgrees reports whether the clocks of a majority are so close that no other can change the floor by much.
func majorityAgrees(members []Member) bool {
	clocks, n := clocksOf(members, isUp), majority(members)
	for i := 0; i+n <= len(clocks); i++ {
		if clocks[i].Sub(clocks[i+n-1]) <= maxSpread {
			return true
		}
	}
	return false
}

// clocksOf returns the known clocks of the selected voters, latest first.
func clocksOf(members []Member, selected func(Member) bool) (clocks []time.Time) {
	for _, m := range members {
		if m.Voter && !m.Clock.IsZero() && selected(m) {
			clocks = append(clocks, m.Clock.Round(0)) // compare wall times, not monotonic readings
		}
	}
	slices.SortFunc(clocks, func(a, b time.Time) int { return b.Compare(a) })
	return clocks
}

func majority(members []Member) int {
	return count(members, func(m Member) bool { return m.Voter })/2 + 1
}

func isUp(m Member) bool  { return m.Up }
func isOld(m Member) bool { return m.MaxVersion != 0 && m.MaxVersion < lockcmd.MaxSemanticsVersion }

func all(members []Member, f func(Member) bool) bool { return count(members, f) == len(members) }

func count(members []Member, f func(Member) bool) (n int) {
	for _, m := range members {
		if f(m) {
			n++
		}
	}
	return n
}
