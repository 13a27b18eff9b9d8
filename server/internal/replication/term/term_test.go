package term

import (
	"context"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var noon = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)

func voter(offset time.Duration) Member {
	return Member{Voter: true, Up: true, MaxVersion: lockcmd.MaxSemanticsVersion, Clock: noon.Add(offset)}
}

func down(m Member) Member {
	m.Up, m.Down = false, true
	return m
}

var oldVoter = Member{Voter: true, Up: true, MaxVersion: 1}

// newOpener returns an Opener that knows some members, and learns of the polled ones only if it asks.
func newOpener(cause lockcmd.GraceCause, known, polled []Member) *Opener {
	return NewOpener(Config{
		GracePeriod: time.Second, GraceCause: func() lockcmd.GraceCause { return cause }, Logger: slog.New(slog.DiscardHandler),
		Survey: func(_ context.Context, enough func([]Member) bool) []Member {
			if enough(known) || polled == nil {
				return known
			}
			return polled
		},
	})
}

func begin(offset time.Duration, cause lockcmd.GraceCause) *lockcmd.BeginTerm {
	return &lockcmd.BeginTerm{TokenFloor: uint64(noon.Add(offset).UnixMicro()), GracePeriod: 1000, StartGrace: cause}
}

func wantCommands(t *testing.T, got []lockcmd.Command, want ...lockcmd.Command) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(a, b lockcmd.Command) bool { return reflect.DeepEqual(a, b) }) {
		for _, c := range got {
			t.Logf("got %#v", c)
		}
		t.Errorf("got %d commands, which are not the expected %d", len(got), len(want))
	}
}

// HF-6.5
func TestFloorIsTheClockOfAMajority(t *testing.T) {
	const day = 24 * time.Hour
	gateway := voter(day)
	gateway.Voter = false
	for name, c := range map[string]struct {
		known, polled []Member
		want          time.Duration
	}{
		"single node":                  {known: []Member{voter(day)}, want: day},
		"one fast clock":               {known: []Member{voter(day), voter(0), voter(0)}},
		"one slow clock":               {known: []Member{voter(-day), voter(0), voter(0)}},
		"two fast clocks of five":      {known: []Member{voter(day), voter(day), voter(0), voter(0), voter(0)}},
		"non-voters do not count":      {known: []Member{voter(day), gateway, gateway, voter(0), voter(0)}},
		"fast clock and a dead voter":  {known: []Member{voter(day), voter(0), down(voter(day))}},
		"no majority responds":         {known: []Member{voter(day), down(voter(0)), down(voter(0))}},
		"agreement needs no poll":      {known: []Member{voter(0), voter(0), {Voter: true}}, polled: []Member{voter(day)}},
		"disagreement asks the others": {known: []Member{voter(-day), voter(0), {Voter: true}}, polled: []Member{voter(-day), voter(0), voter(0)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := newOpener(lockcmd.NoGrace, c.known, c.polled).Open(t.Context(), lockcmd.MaxSemanticsVersion)
				wantCommands(t, got, begin(c.want, lockcmd.NoGrace))
			})
		})
	}
}

// HF-6.5, HF-10.7, HF-23.10
func TestTermActivatesTheVersionOnlyIfAllMembersSupportIt(t *testing.T) {
	open := func(third Member) []lockcmd.Command {
		return newOpener(lockcmd.GraceAfterLostWrite, []Member{voter(0), voter(0), third}, nil).Open(t.Context(), 1)
	}
	wantCommands(t, open(voter(0)), &lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion}, begin(0, lockcmd.GraceAfterLostWrite))
	wantCommands(t, open(oldVoter))
	wantCommands(t, open(down(voter(0))))
}

// HF-23.10, HF-10.7
func TestNewClusterStartsInTheGracePeriod(t *testing.T) {
	bootstrap := func(third Member) []lockcmd.Command {
		return newOpener(lockcmd.NoGrace, []Member{voter(time.Hour), voter(0), third}, nil).Bootstrap(t.Context(), &lockcmd.Bootstrap{})
	}
	first := &lockcmd.Bootstrap{TokenFloor: uint64(noon.UnixMicro())}
	wantCommands(t, bootstrap(voter(0)), first, begin(0, lockcmd.GraceOfNewCluster), &lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion})
	wantCommands(t, bootstrap(down(voter(0))), first, begin(0, lockcmd.GraceOfNewCluster))
	wantCommands(t, bootstrap(oldVoter), first)
}
