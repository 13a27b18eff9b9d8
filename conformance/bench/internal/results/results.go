// Package results defines the JSON format of benchmark results and the statistics behind them.
package results

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Run holds the results of one invocation of `bench run` or `bench peers`.
type Run struct {
	Kind         string        `json:"kind"` // "bench" or "peers"
	Started      time.Time     `json:"started"`
	Seconds      float64       `json:"seconds"`
	Version      string        `json:"version"`          // the Holdfast commit that was measured
	Scale        float64       `json:"scale"`            // the -scale flag; 1 for a full-length run
	Only         []string      `json:"only,omitempty"`   // the -only flag
	Caveat       string        `json:"caveat,omitempty"` // Markdown shown at the top of the report
	Machine      Machine       `json:"machine"`
	Stolen       float64       `json:"stolen"` // CPU steal time as a fraction of the total
	Figures      []Figure      `json:"figures,omitempty"`
	Measurements []Measurement `json:"measurements"`
	Peers        []Peer        `json:"peers,omitempty"` // only for kind "peers"
	Plots        []Plot        `json:"plots,omitempty"`
	Phases       []Phase       `json:"phases"`
}

// Machine describes the benchmark host. It omits the host name because results are published.
type Machine struct {
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	MemoryMiB  int64  `json:"memory_mib"`
	Kernel     string `json:"kernel"`
	Filesystem string `json:"filesystem"`
	Go         string `json:"go"`
}

// Figure is a supporting value, such as the disk's fsync rate. It is not compared between runs.
type Figure struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

// Measurement is the value of one metric. Benchmark and Name identify it within a run.
type Measurement struct {
	Benchmark string    `json:"benchmark"` // a scenario name, or "peers"
	Name      string    `json:"name"`
	Value     float64   `json:"value"`
	Unit      string    `json:"unit"`             // "x" for ratios
	Margin    float64   `json:"margin,omitempty"` // see Comparison.Margin
	Note      string    `json:"note,omitempty"`
	Error     string    `json:"error,omitempty"` // if set, the metric was not measured
	Baseline  *Baseline `json:"baseline,omitempty"`
	Command   string    `json:"command"` // how to reproduce the load
}

// Baseline is the value of a metric under the same load but without lock logic.
type Baseline struct {
	Value       float64 `json:"value"`
	Description string  `json:"description"`
}

// Peer holds the results of one system in the peer comparison.
type Peer struct {
	Name       string       `json:"name"`
	Version    string       `json:"version"`
	Durability string       `json:"durability"`
	Pairs      []PeerResult `json:"pairs"`          // uncontended acquire/release pairs
	HandOffs   []PeerResult `json:"handoffs"`       // all callers contend for one lock
	Peak       *Comparison  `json:"peak,omitempty"` // pairs/s against Holdfast, each at its best caller count
	Error      string       `json:"error,omitempty"`
}

// PairsPerSecond returns the peak throughput, preferring the value interleaved with Holdfast.
func (p Peer) PairsPerSecond() float64 {
	if p.Peak != nil {
		return p.Peak.Reference
	}
	return Best(p.Pairs).PerSecond
}

// PeerResult holds the medians over all rounds at one caller count.
type PeerResult struct {
	Callers    int     `json:"callers"`
	PerSecond  float64 `json:"per_second"` // pairs or hand-offs
	P50        float64 `json:"p50_ms"`     // acquire latency
	P99        float64 `json:"p99_ms"`
	Rounds     int     `json:"rounds"`
	Spread     float64 `json:"spread"` // (max - min) / median of the rounds' throughput
	Violations int     `json:"violations"`
	Failed     int     `json:"failed"`
}

// Best returns the result with the highest throughput.
func Best(all []PeerResult) PeerResult {
	best := PeerResult{}
	for _, r := range all {
		if r.PerSecond > best.PerSecond {
			best = r
		}
	}
	return best
}

// Phase records the duration and outcome of one step of a run.
type Phase struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
	Error   string  `json:"error,omitempty"`
}

// Plot holds the data for one chart.
type Plot struct {
	Name   string   `json:"name"` // file name without .svg
	Title  string   `json:"title"`
	X      string   `json:"x"`
	Y      string   `json:"y"`
	Bars   bool     `json:"bars,omitempty"` // draw a bar chart instead of lines
	LogY   bool     `json:"log_y,omitempty"`
	LogX   bool     `json:"log_x,omitempty"`
	Series []Series `json:"series"`
}

// Series is one data series. Line charts use X, and bar charts use Labels.
type Series struct {
	Name   string    `json:"name"`
	X      []float64 `json:"x,omitempty"`
	Y      []float64 `json:"y"`
	Labels []string  `json:"labels,omitempty"`
}

// Add records measurements, replacing earlier values of the same metrics. NaN and infinite values
// are recorded as errors, because JSON cannot represent them.
func (r *Run) Add(measurements ...Measurement) {
	for _, m := range measurements {
		if math.IsNaN(m.Value) || math.IsInf(m.Value, 0) {
			m.Value, m.Error = 0, "value is not finite"
		}
		same := func(earlier Measurement) bool { return earlier.Benchmark == m.Benchmark && earlier.Name == m.Name }
		if i := slices.IndexFunc(r.Measurements, same); i >= 0 {
			r.Measurements[i] = m
			continue
		}
		r.Measurements = append(r.Measurements, m)
	}
}

// AddPlots records plots, replacing earlier ones with the same name.
func (r *Run) AddPlots(plots ...Plot) {
	for _, p := range plots {
		r.Plots = append(slices.DeleteFunc(r.Plots, func(earlier Plot) bool { return earlier.Name == p.Name }), p)
	}
}

// Missing returns the number of metrics that could not be measured.
func (r *Run) Missing() int {
	n := 0
	for _, m := range r.Measurements {
		if m.Error != "" {
			n++
		}
	}
	return n
}

// Write saves the run as JSON, creating the directory if necessary.
func (r *Run) Write(file string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// Read loads a run saved by Write.
func Read(file string) (*Run, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := &Run{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// Holdfast is the value of Peer.Name for Holdfast itself.
const Holdfast = "Holdfast"
