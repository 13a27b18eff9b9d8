package main

import (
	"fmt"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

type panel func(id, width uint32) cog.Builder[dashboard.Panel]

// A query is a legend and a PromQL expression, in which $nodes matches the selected cluster's nodes.
type query struct{ legend, expr string }

func (q query) target(index int) *prometheus.DataqueryBuilder {
	return prometheus.NewDataqueryBuilder().RefId(string(rune('A' + index))).Datasource(datasource).
		LegendFormat(q.legend).Expr(strings.ReplaceAll(q.expr, "$nodes", `job="holdfast", cluster="$cluster"`))
}

// graph plots queries over time. unit is the ID of a Grafana unit.
func graph(title, unit, description string, queries ...query) panel {
	return func(id, width uint32) cog.Builder[dashboard.Panel] {
		b := timeseries.NewPanelBuilder().Id(id).Span(width).Height(8).Datasource(datasource).
			Title(title).Description(description).Unit(unit).Min(0).FillOpacity(10).
			Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).Sort(common.SortOrderDescending)).
			Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).
				DisplayMode(common.LegendDisplayModeList).Placement(common.LegendPlacementBottom))
		for i, q := range queries {
			b.WithTarget(q.target(i).Range())
		}
		return b
	}
}

// number shows the current value of an expression.
func number(title, unit, description, expr string) panel {
	return func(id, width uint32) cog.Builder[dashboard.Panel] {
		b := stat.NewPanelBuilder().Id(id).Span(width).Height(4).Datasource(datasource).
			Title(title).Description(description).Unit(unit).
			ColorMode(common.BigValueColorModeNone).GraphMode(common.BigValueGraphModeNone).Orientation(common.VizOrientationAuto).
			ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"lastNotNull"})).
			WithTarget(query{title, expr}.target(0).Instant())
		if unit == "percentunit" {
			b.Decimals(3) // enough to compare with 99.99%
		}
		return b
	}
}

// rate returns the per-second rate of a counter, with optional label matchers.
func rate(counter string, matchers ...string) string {
	return fmt.Sprintf("rate(%s{%s}[$__rate_interval])", counter, strings.Join(append([]string{"$nodes"}, matchers...), ", "))
}

// total returns the rate of a counter over the whole cluster.
func total(counter string, matchers ...string) string {
	return "sum(" + rate(counter, matchers...) + ")"
}

// totalBy is like total, with one series for each value of a label.
func totalBy(label, counter string) query {
	return query{"{{" + label + "}}", fmt.Sprintf("sum by (%s) (%s)", label, rate(counter))}
}

func perNode(expr string) query { return query{"{{instance}}", expr} }

// percentiles returns the p50, p90 and p99 of a histogram over the whole cluster.
func percentiles(histogram string, matchers ...string) []query {
	var queries []query
	for _, p := range []string{"50", "90", "99"} {
		queries = append(queries, query{"p" + p,
			fmt.Sprintf("histogram_quantile(0.%s, sum by (le) (%s))", p, rate(histogram+"_bucket", matchers...))})
	}
	return queries
}

// mean returns the mean of a histogram on each node.
func mean(histogram string) query {
	return perNode(rate(histogram+"_sum") + " / " + rate(histogram+"_count"))
}

// replicated returns a lock table gauge. It prefers ready nodes, because the others may be stale.
func replicated(gauge string) string {
	return fmt.Sprintf("max(%[1]s{$nodes} and holdfast_ready{$nodes} == 1) or max(%[1]s{$nodes})", gauge)
}
