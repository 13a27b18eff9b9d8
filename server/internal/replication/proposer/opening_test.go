package proposer_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

func slowOpening() proposer.Config {
	return proposer.Config{OpenTerm: func(uint32) []lockcmd.Command {
		time.Sleep(latency)
		return []lockcmd.Command{&lockcmd.BeginTerm{}}
	}}
}

func (r *fixture) wantKinds(want ...string) {
	r.Helper()
	var got []string
	for _, c := range r.commands() {
		got = append(got, c.Kind())
	}
	if !slices.Equal(got, want) {
		r.Errorf("applied %v, want %v", got, want)
	}
}

// HF-6.5
func TestOpeningPrecedesTheCommandsOfEveryTerm(t *testing.T) {
	asFollower(t, slowOpening(), func(r *fixture) {
		for range 2 {
			r.log.Lead()
			o := <-r.submit(r.Context(), 1, release(1, 7))
			r.wantOK(o)
			if got := o.response.Results[0].Grant.ID; got != 7 {
				t.Errorf("got the result for grant %d, want 7", got)
			}
			r.wantOK(<-r.submit(r.Context(), 1, release(1, 8)))
			r.log.Depose(false)
		}
		r.wantKinds("begin_term", "release", "release", "begin_term", "release", "release")
	})
}

// HF-6.5
func TestRejectedOpeningIsProposedAgain(t *testing.T) {
	asFollower(t, slowOpening(), func(r *fixture) {
		r.log.Lead()
		r.log.Hold() // while the opening is being prepared
		time.Sleep(10 * latency)
		r.log.Reject()
		r.log.Release()
		time.Sleep(10 * latency)
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 7)))
		r.wantKinds("begin_term", "release")
	})
}

// HF-6.5
func TestActivationIsFollowedByAnOpening(t *testing.T) {
	asLeader(t, slowOpening(), func(r *fixture) {
		r.wantOK(<-r.submit(r.Context(), 0, &lockcmd.SetSemantics{Version: 4}))
		r.wantOK(<-r.submit(r.Context(), 1, release(1, 7)))
		r.wantKinds("begin_term", "set_semantics", "begin_term", "release")
	})
}
