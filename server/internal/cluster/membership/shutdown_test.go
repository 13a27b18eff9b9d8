package membership

import (
	"strings"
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
		others                   string
		learner, noLeader, stops bool
	}{
		"healthy":                        {others: "ready ready", stops: true},
		"one down":                       {others: "ready down"},
		"one catching up":                {others: "ready behind"},
		"one stopping":                   {others: "ready stopping"},
		"one waiting":                    {others: "ready waiting", stops: true},
		"learner":                        {others: "ready ready down", learner: true, stops: true},
		"replaced voter not yet demoted": {others: "ready ready down"},
		"just scaled from five to three": {others: "ready ready down down"},
		"scaling from five to three":     {others: "ready ready ready stopping", stops: true},
		"single node":                    {stops: true},
		"two voters":                     {others: "ready", stops: true},
		"election":                       {others: "behind down", noLeader: true},
		"polls timed out":                {others: "down down"},
		"quorum lost":                    {others: "down down", noLeader: true, stops: true},
		"all asked to stop":              {others: "waiting stopping", stops: true},
		"all survivors asked to stop":    {others: "waiting down", stops: true},
	} {
		survey := voterSurvey{votes: !test.learner, hasLeader: !test.noLeader}
		for state := range strings.FieldsSeq(test.others) {
			survey.others = append(survey.others, states[state])
		}
		if reason := survey.reasonToStay(); (reason == "") != test.stops {
			t.Errorf("%s: got the reason %q, want stopping to be %t", name, reason, test.stops)
		}
	}
}
