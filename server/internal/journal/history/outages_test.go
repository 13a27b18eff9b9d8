package history

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-20.8: each step is added to the leader's clock before three more entries.
func TestOutagesAreFoundButClockErrorsAreNot(t *testing.T) {
	for name, c := range map[string]struct {
		steps []time.Duration
		want  []Outage
	}{
		"outages":    {[]time.Duration{3 * time.Minute, 5 * time.Second}, []Outage{{1, 3 * time.Minute}, {4, 5 * time.Second}}},
		"election":   {[]time.Duration{time.Second}, nil},
		"fast clock": {[]time.Duration{time.Hour, -time.Hour}, nil},
		"slow clock": {[]time.Duration{-time.Hour, time.Hour, time.Minute}, []Outage{{7, time.Minute}}},
	} {
		n := newNode(t)
		for i := range c.want { // from entries to cluster times
			c.want[i].Time = n.table.Time() + (c.want[i].Time-1)*1000
		}
		for _, step := range c.steps {
			n.skew += step
			n.apply()
			n.apply()
			n.apply()
		}
		for range 2 {
			if got := n.Outages(); !slices.Equal(got.List, c.want) || got.CompleteSince != 0 || got.NewestAt != n.table.Time() {
				t.Errorf("%s: got %+v, want %v", name, got, c.want)
			}
			n.restart(len(n.entries))
		}
		n.miss(func() { n.apply() })
		if got := n.Outages().CompleteSince; got != n.table.Time() {
			t.Errorf("%s: complete since %d, want the end of the gap at %d", name, got, n.table.Time())
		}
	}
}

// HF-8.5
func TestClientIsFoundByItsHoldOrWait(t *testing.T) {
	n := newNode(t)
	holder, waiter, other := n.session("holder"), n.session("waiter"), n.session("other")
	n.acquire(holder, lockcmd.X, "a/b")
	n.cycle(other, "c", 20)
	n.apply(acquire(waiter, lockcmd.X, "a"))
	at := n.table.Time()
	n.cycle(other, "c", 20)
	n.apply(&lockcmd.RevokeSession{Session: waiter.Session}, &lockcmd.RevokeSession{Session: holder.Session})
	n.cycle(other, "a", 20)
	n.restart(len(n.entries))
	for session, want := range map[lockcmd.SessionID]string{holder.Session: "holder", waiter.Session: "waiter", other.Session: ""} {
		if got := n.FindClient(t.Context(), Sighting{namespace, []string{"z", "a"}, session, at}, n.table.Index()); got.Metadata != want {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}
