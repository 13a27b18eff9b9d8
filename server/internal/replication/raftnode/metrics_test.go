package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestOnlyANewTermCountsAsAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMetrics()
		for _, term := range []uint64{2, 2, 5} { // startup, reconnection and election
			m.observeLeader(false, 0)
			time.Sleep(3 * time.Second)
			m.observeLeader(true, term)
		}
		registry := prometheus.NewRegistry()
		registry.MustRegister(m.elections, m.leaderChanges)
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		seconds := families[0].GetMetric()[0].GetHistogram().GetSampleSum()
		changes := families[1].GetMetric()[0].GetCounter().GetValue()
		if seconds != 3 || changes != 1 {
			t.Errorf("got %v elections in %vs, want 1 in 3s", changes, seconds)
		}
	})
}
