package lockorder

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	maxReported    = 100 // inversions, and violations
	maxCycleLength = 8
)

// Report describes one namespace. Both lists start with the most recently seen entry.
type Report struct {
	// Inversions are cycles in which each dependency requests the class that the next one holds.
	Inversions [][]*Dependency
	// Violations are the dependencies that contradict the ranks of the policy (HF-29.2).
	Violations []*Dependency
	// Incomplete is true if dependencies may have been evicted, or if a list was cut off.
	Incomplete bool
}

// Report considers the dependencies of the last 24 hours between classes whose names are all visible
// (HF-29.4). visible reports whether the caller may read everything under a prefix.
func (r *Recorder) Report(now time.Time, namespace string, visible func(prefix string) bool) Report {
	all, evicted := r.snapshot(namespace)
	all = slices.DeleteFunc(all, func(d *Dependency) bool {
		return now.Sub(d.Last).Abs() > retention || !visible(rootOf(d.HeldClass)) || !visible(rootOf(d.RequestedClass))
	})
	slices.SortFunc(all, func(a, b *Dependency) int {
		return cmp.Or(b.Last.Compare(a.Last), strings.Compare(a.Held.Name, b.Held.Name), strings.Compare(a.Requested.Name, b.Requested.Name))
	})
	var violations []*Dependency
	g := graph{}
	for _, d := range all {
		if d.HeldRank != 0 {
			violations = append(violations, d)
		} else {
			g[d.HeldClass] = append(g[d.HeldClass], d)
		}
	}
	var inversions [][]*Dependency
	reported := map[*Dependency]bool{}
	for _, d := range all {
		if d.HeldRank != 0 || reported[d] || len(inversions) > maxReported {
			continue
		}
		if cycle := g.shortestCycle(d); cycle != nil {
			inversions = append(inversions, cycle)
			for _, step := range cycle {
				reported[step] = true
			}
		}
	}
	return Report{
		Inversions: inversions[:min(len(inversions), maxReported)],
		Violations: violations[:min(len(violations), maxReported)],
		Incomplete: evicted || max(len(inversions), len(violations)) > maxReported,
	}
}

func (r *Recorder) snapshot(namespace string) (all []*Dependency, evicted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	dependencies := cmp.Or(r.namespaces.current[namespace], r.namespaces.previous[namespace], &recent[Dependency]{})
	for _, generation := range []map[string]*Dependency{dependencies.current, dependencies.previous} {
		for _, d := range generation {
			all = append(all, new(*d))
		}
	}
	return all, dependencies.evicted || r.namespaces.evicted
}

// Namespaces returns the namespaces that have dependencies, in any order and with repetitions.
func (r *Recorder) Namespaces() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(r.namespaces.current)), maps.Keys(r.namespaces.previous))
}

// graph lists dependencies by their held class.
type graph map[string][]*Dependency

// mayWaitFor reports whether the request of d can be blocked by the lock that next holds.
func (d *Dependency) mayWaitFor(next *Dependency) bool {
	return d.RequestedClass == next.HeldClass && !modeOf(d.Requested).Compatible(modeOf(next.Held))
}

// shortestCycle returns a cycle that begins with start, or nil. Within one class, a cycle needs two
// dependencies in opposite directions.
func (g graph) shortestCycle(start *Dependency) []*Dependency {
	if start.HeldClass == start.RequestedClass {
		for _, d := range g[start.HeldClass] {
			if start.mayWaitFor(d) && d.mayWaitFor(start) && d.direction.opposes(start.direction) {
				return []*Dependency{start, d}
			}
		}
		return nil
	}
	seen := map[lockcmd.Claim]bool{}
	for paths := [][]*Dependency{{start}}; len(paths) > 0; paths = paths[1:] {
		path := paths[0]
		last := path[len(path)-1]
		if last.mayWaitFor(start) {
			return path
		}
		for _, d := range g[last.RequestedClass] {
			target := lockcmd.Claim{Name: d.RequestedClass, Mode: modeOf(d.Requested)}
			if len(path) < maxCycleLength && last.mayWaitFor(d) && !seen[target] {
				seen[target] = true
				paths = append(paths, append(slices.Clip(path), d))
			}
		}
	}
	return nil
}
