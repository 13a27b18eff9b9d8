package overload

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestCollectorExportsCountsAndThreeRanks(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(Collector(func() Status {
		return Status{
			Counts: Counts{Paused: 1, RefusedSessions: 2, RefusedAcquires: 3, RefusedReads: 4}, Delay: 250 * time.Millisecond, Overloaded: 0.5,
			Principals: []Share{{"token:a", 0.4, "*"}, {"token:b", 0.3, "token:b"}, {"token:c", 0.2, "*"}, {"token:d", 0.1, "token:d"}},
		}
	}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			series := strings.TrimPrefix(family.GetName(), "holdfast_")
			for _, label := range m.GetLabel() {
				series += " " + label.GetValue()
			}
			got[series] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	want := map[string]float64{
		"queueing_delay_seconds": 0.25, "overloaded_ratio": 0.5, "overload_pauses_total": 1,
		"overload_refusals_total session": 2, "overload_refusals_total acquire": 3, "overload_refusals_total read": 4,
		"principal_load_ratio * 1": 0.4, "principal_load_ratio token:b 2": 0.3, "principal_load_ratio * 3": 0.2,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
