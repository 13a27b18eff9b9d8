package membership

import (
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

// HF-26.13
func TestWhenAVoterMayStop(t *testing.T) {
	states := map[string]*peerv1.DescribeResponse{
		"down":     nil,
		"behind":   {},
		"ready":    {Ready: true},
		"waiting":  {Ready: true, Shutdown: peerv1.Shutdown_SHUTDOWN_WAITING},
		"stopping": {Ready: true, Shutdown: peerv1.Shutdown_SHUTDOWN_STOPPING},
	}
	for name, test := range map[string]struct {
		others                   []string
		learner, noLeader, stops bool
	}{
		"healthy":                        {others: []string{"ready", "ready"}, stops: true},
		"one down":                       {others: []string{"ready", "down"}},
		"one catching up":                {others: []string{"ready", "behind"}},
		"one stopping":                   {others: []string{"ready", "stopping"}},
		"one waiting":                    {others: []string{"ready", "waiting"}, stops: true},
		"learner":                        {others: []string{"ready", "ready", "down"}, learner: true, stops: true},
		"replaced voter not yet demoted": {others: []string{"ready", "ready", "down"}},
		"just scaled from five to three": {others: []string{"ready", "ready", "down", "down"}},
		"scaling from five to three":     {others: []string{"ready", "ready", "ready", "stopping"}, stops: true},
		"single node":                    {stops: true},
		"two voters":                     {others: []string{"ready"}, stops: true},
		"election":                       {others: []string{"behind", "down"}, noLeader: true},
		"polls timed out":                {others: []string{"down", "down"}},
		"quorum lost":                    {others: []string{"down", "down"}, noLeader: true, stops: true},
		"all asked to stop":              {others: []string{"waiting", "stopping"}, stops: true},
		"all survivors asked to stop":    {others: []string{"waiting", "down"}, stops: true},
	} {
		survey := voterSurvey{votes: !test.learner, hasLeader: !test.noLeader}
		for _, state := range test.others {
			survey.others = append(survey.others, states[state])
		}
		if reason := survey.reasonToStay(); (reason == "") != test.stops {
			t.Errorf("%s: got the reason %q, want stopping to be %t", name, reason, test.stops)
		}
	}
}
