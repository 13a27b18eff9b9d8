package suite

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// plan groups runs for scheduling. Regular and real-time runs share clusters and drivers, disruptive
// runs have their own, and heavy runs follow with reduced parallelism.
type plan struct{ regular, realTime, disruptive, heavy []*CaseRun }

func (r *runner) plan() plan {
	var groups plan
	for _, c := range r.cfg.Cases {
		if len(engine.Assignments(c, r.infos, false)) == 0 {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": no SDK offers "+strings.Join(append(c.Extra, c.Flavor), " "))
			continue
		}
		if c.DisruptsServers && r.cfg.Server != "" {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": disrupts servers, which is not possible with --server")
			continue
		}
		if c.Sharded && r.cfg.Server != "" {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": needs two clusters, which is not possible with --server")
			continue
		}
		if c.Secure && r.cfg.Server != "" {
			r.report.Skipped = append(r.report.Skipped, c.ID()+": replaces the policy, which is not possible with --server")
			continue
		}
		if c.Nodes != 0 && !slices.Contains(r.cfg.Nodes, c.Nodes) {
			r.report.Skipped = append(r.report.Skipped, fmt.Sprintf("%s: requires --nodes %d", c.ID(), c.Nodes))
			continue
		}
		for range max(1, r.cfg.Repeat) {
			pairs := r.cfg.Pairs
			for _, nodes := range r.cfg.Nodes {
				if c.Nodes != 0 && c.Nodes != nodes {
					continue
				}
				for _, assignment := range engine.Assignments(c, r.sdksFor(c), pairs) {
					group := &groups.regular
					switch {
					case c.Heavy:
						group = &groups.heavy
					case c.DisruptsServers || c.DisruptsDrivers:
						group = &groups.disruptive
					case c.RealTime:
						group = &groups.realTime
					}
					*group = append(*group, newCaseRun(c, nodes, assignment))
				}
				if r.cfg.FirstSizeOnly {
					break
				}
				pairs = false // testing SDK pairs on one cluster size is enough
			}
		}
	}
	r.report.Runs = slices.Concat(groups.regular, groups.realTime, groups.disruptive, groups.heavy) // report in file order
	shuffle(groups.regular)
	shuffle(groups.realTime)
	shuffle(groups.disruptive)
	shuffle(groups.heavy)
	return groups
}

// sdksFor returns the SDKs with the flavors in which a case runs.
func (r *runner) sdksFor(c *scenario.Case) []*pb.Driver {
	if !r.cfg.OneFlavor || c.Flavor != "" {
		return r.infos
	}
	var sdks []*pb.Driver
	for _, info := range r.infos {
		sdks = append(sdks, &pb.Driver{Sdk: info.GetSdk(), Flavors: info.GetFlavors()[:1], Features: info.GetFeatures()})
	}
	return sdks
}

// shuffle reorders runs deterministically, so that the runs of one expensive case or one SDK do not
// all execute at the same time.
func shuffle(runs []*CaseRun) {
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
}

func newCaseRun(c *scenario.Case, nodes int, assignment []engine.Variant) *CaseRun {
	run := &CaseRun{ID: c.ID(), Area: c.Area, Name: c.Name, Clauses: c.Clauses, Nodes: nodes, testCase: c, assignment: assignment}
	for i, variant := range assignment {
		run.Actors = append(run.Actors, c.Actors[i]+"="+variant.String())
	}
	return run
}
