package directory

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
)

// generationShift puts the directory's epoch in the upper half of a generation. The generations of a
// recovered directory therefore exceed those in any backup of any cluster.
const generationShift = 32

type reports = map[string]*dirv1.InspectResponse

// survey rebuilds the entries of a new or recovered directory from the records of all clusters (HF-31.9).
func (n *Node) survey(ctx context.Context, s state) error {
	first, err := n.inspectAll(ctx, s)
	if err != nil {
		return err
	}
	if err := checkComplete(s, first); err != nil {
		return err
	}
	all := reports{}
	for _, name := range sortedKeys(first) {
		if all[name], err = n.attachCluster(ctx, s, name, first[name]); err != nil {
			return fmt.Errorf("cluster %s: %w", name, err)
		}
	}
	for _, name := range sortedKeys(all) {
		// Its previous incarnation may have had any namespace, without a trace in any surviving record.
		if all[name].GetGraceMs() > 0 {
			return fmt.Errorf("waiting for the grace period of cluster %s", name)
		}
	}
	exports, err := n.collectExports(ctx, s, all)
	if err != nil {
		return err
	}
	return n.decide(ctx, "sharding.survey", s.Name, func(d *dirv1.Directory) error {
		if d.GetVersion() != s.dir.GetVersion() {
			return errConflict
		}
		rebuild(d, s.self, all, exports)
		return nil
	})
}

// inspectAll returns a report of every cluster, except forgotten ones that do not respond.
func (n *Node) inspectAll(ctx context.Context, s state) (reports, error) {
	all := reports{}
	for _, name := range sortedKeys(s.dir.GetClusters()) {
		record := s.dir.GetClusters()[name]
		if s.isForgotten(name) && isSettling(record) {
			return nil, fmt.Errorf("waiting for the grace period of the lost cluster %s", name)
		}
		report, err := n.inspectCluster(ctx, s, &dirv1.InspectRequest{Name: name, Survey: true})
		if err == nil {
			all[name] = report
		} else if !s.isForgotten(name) || name == s.Name {
			return nil, fmt.Errorf("cluster %s: %w", name, err)
		}
	}
	return all, nil
}

// checkComplete fails if any copy of the directory knows a cluster that is missing or has been wiped.
func checkComplete(s state, all reports) error {
	for _, witness := range sortedKeys(all) {
		known := all[witness].GetCopy().GetClusters()
		for _, name := range sortedKeys(known) {
			switch report := all[name]; {
			case known[name].GetPinned() == nil || s.isForgotten(name):
			case report == nil:
				return fmt.Errorf("cluster %s knows of cluster %s; add it to --sharding-clusters, or declare it lost", witness, name)
			case !s.hasAccepted(name, report):
				if err := checkID(known[name], report); err != nil {
					return fmt.Errorf("cluster %s: %w", name, err)
				}
			}
		}
	}
	return nil
}

// hasAccepted reports whether some incarnation of this directory has accepted a cluster under its name.
func (s state) hasAccepted(name string, report *dirv1.InspectResponse) bool {
	return report.GetDirectory().GetClusterId() == s.self.GetClusterId() ||
		report.GetCluster().GetClusterId() == s.dir.GetClusters()[name].GetPinned().GetClusterId()
}

// attachCluster returns a report that no message of an earlier directory can invalidate.
func (n *Node) attachCluster(ctx context.Context, s state, name string, report *dirv1.InspectResponse) (*dirv1.InspectResponse, error) {
	if same(report.GetDirectory(), s.self) {
		return report, nil
	}
	if err := n.attach(ctx, s, name, report); err != nil {
		return nil, err
	}
	report, err := n.inspectCluster(ctx, s, &dirv1.InspectRequest{Name: name, Survey: true})
	if err == nil && !same(report.GetDirectory(), s.self) {
		err = errWrongIncarnation
	}
	return report, err
}

// collectExports copies the latest export of each namespace to the directory cluster, and returns their
// generations. A backup of that cluster may predate a move that another cluster remembers.
func (n *Node) collectExports(ctx context.Context, s state, all reports) (map[string]uint64, error) {
	generations := map[string]uint64{}
	for namespace, entry := range s.dir.GetEntries() {
		generations[namespace] = entry.GetArrival()
	}
	for _, name := range sortedKeys(all) {
		for _, p := range all[name].GetPlacements() {
			if p.GetExport().GetGeneration() <= generations[p.GetNamespace()] {
				continue
			}
			if err := n.collectExport(ctx, s, name, p); err != nil {
				return nil, fmt.Errorf("copy the settings of %s from cluster %s: %w", p.GetNamespace(), name, err)
			}
			generations[p.GetNamespace()] = p.GetExport().GetGeneration()
		}
	}
	return generations, nil
}

func (n *Node) collectExport(ctx context.Context, s state, name string, p *dirv1.Placement) error {
	namespace := p.GetNamespace()
	return copyExport(func(index uint32) (*dirv1.ExportPage, error) {
		report, err := n.inspectCluster(ctx, s, &dirv1.InspectRequest{
			Name: name, Namespace: namespace, Survey: true, Query: &dirv1.InspectRequest_StoredPage{StoredPage: index},
		})
		if err == nil && !proto.Equal(findPlacement(report, namespace).GetExport(), p.GetExport()) {
			err = errConflict
		}
		return &dirv1.ExportPage{Namespace: namespace, Export: p.GetExport(), Index: index, Data: report.GetPage()}, err
	}, func(page *dirv1.ExportPage) (uint32, error) {
		return n.storePage(ctx, page, func(s state) error {
			if s.surveyed() {
				return errConflict
			}
			return nil
		})
	})
}

// candidate is a possible home of a namespace.
type candidate struct {
	home       string
	generation uint64
	live       bool // the cluster is reconciled and may have holders
}

// beats prefers a live home, which is the only safe choice. Without one, every choice is safe, and the
// highest generation has the most recent settings.
func (c candidate) beats(other candidate) bool {
	if c.live != other.live {
		return c.live
	}
	return c.generation > other.generation
}

// chooseHomes returns the best candidate for each namespace that any record mentions, and a generation
// above those of all records.
func chooseHomes(d *dirv1.Directory, all reports) (best map[string]candidate, next uint64) {
	best = map[string]candidate{}
	consider := func(namespace string, c candidate) {
		next = max(next, c.generation+1)
		if all[c.home] == nil { // forgotten
			c.home = d.GetName()
		}
		if other, ok := best[namespace]; !ok || c.beats(other) {
			best[namespace] = c
		}
	}
	for namespace, entry := range d.GetEntries() {
		consider(namespace, candidate{home: entry.GetHome(), generation: entry.GetGeneration()})
	}
	for _, name := range sortedKeys(all) {
		for _, p := range all[name].GetPlacements() {
			c := candidate{home: name, generation: p.GetGeneration(), live: all[name].GetReconciled() && p.GetState() < sealed}
			if p.GetState() == away {
				c.home = p.GetHome()
			}
			consider(p.GetNamespace(), c)
		}
	}
	return best, next
}

// rebuild gives every namespace a home in a new generation, which also ends the moves in progress.
func rebuild(d *dirv1.Directory, self *dirv1.Incarnation, all reports, exports map[string]uint64) {
	best, next := chooseHomes(d, all)
	for _, generation := range exports {
		next = max(next, generation+1)
	}
	d.SurveyedBy = self
	d.BaseGeneration = max(d.GetBaseGeneration(), next, uint64(self.GetEpoch())<<generationShift)
	for name, report := range all {
		d.Clusters[name].Pinned, d.Clusters[name].Loss = report.GetCluster(), nil
		d.TokenFloor = max(d.GetTokenFloor(), report.GetTokenCounter())
	}
	for namespace, c := range best {
		entry := &dirv1.Entry{Home: c.home, Generation: d.GetBaseGeneration()}
		// A home whose settings are older imports the export, unless they are in use.
		if !c.live || exports[namespace] <= c.generation {
			entry.Arrival = exports[namespace]
		}
		d.Entries[namespace] = entry
	}
}
