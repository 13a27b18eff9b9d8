package overload

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// exportedRanks is the number of series of principalLoadDesc.
const exportedRanks = 3

var (
	delayDesc = prometheus.NewDesc("holdfast_queueing_delay_seconds",
		"Time that requests wait for this node's CPU, for forwarding or for the log, averaged over about 15 seconds.", nil, nil)
	overloadedDesc = prometheus.NewDesc("holdfast_overloaded_ratio",
		"Share of the last 15 seconds or so in which this node told clients to wait because of overload.", nil, nil)
	pausesDesc = prometheus.NewDesc("holdfast_overload_pauses_total",
		"Total number of responses that asked the client to pause because of overload.", nil, nil)
	refusalsDesc = prometheus.NewDesc("holdfast_overload_refusals_total",
		"Total number of calls that were refused in whole or in part because of overload, by kind.", []string{"kind"}, nil)
	principalLoadDesc = prometheus.NewDesc("holdfast_principal_load_ratio",
		"Share of this node's load that comes from each of the busiest principals, by rank and quota.", []string{"rank", "quota"}, nil)
)

// Collector exports the Status that it returns as Prometheus metrics. They may be public, so they identify a
// principal only by the name of its quota (HF-26.9).
type Collector func() Status

// Describe implements prometheus.Collector.
func (c Collector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{delayDesc, overloadedDesc, pausesDesc, refusalsDesc, principalLoadDesc} {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	status := c()
	out <- prometheus.MustNewConstMetric(delayDesc, prometheus.GaugeValue, status.Delay.Seconds())
	out <- prometheus.MustNewConstMetric(overloadedDesc, prometheus.GaugeValue, status.Overloaded)
	out <- prometheus.MustNewConstMetric(pausesDesc, prometheus.CounterValue, float64(status.Paused))
	for kind, n := range map[string]uint64{"session": status.RefusedSessions, "acquire": status.RefusedAcquires, "read": status.RefusedReads} {
		out <- prometheus.MustNewConstMetric(refusalsDesc, prometheus.CounterValue, float64(n), kind)
	}
	var busiest [exportedRanks]Share
	copy(busiest[:], status.Principals)
	for i, p := range busiest {
		out <- prometheus.MustNewConstMetric(principalLoadDesc, prometheus.GaugeValue, p.Share, strconv.Itoa(i+1), p.Quota)
	}
}
