package directory

import (
	"cmp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// describe implements GetDirectory.
func (n *Node) describe() *v1.GetDirectoryResponse {
	s := n.load()
	resp := &v1.GetDirectoryResponse{Cluster: s.Name, Directory: s.dir.GetName(), Reconciled: s.Reconciled}
	n.mu.Lock()
	resp.Error = cmp.Or(errorText(n.checkSettings(s)), n.problem)
	if s.Reconciled && !s.IsDirectory && n.isUnconfirmed(s.Sharding) {
		resp.Reconciled = false
		resp.Error = cmp.Or(resp.GetError(), "it has been down, and the directory has not confirmed it: "+cmp.Or(n.refusal, "no response yet")+"; "+confirmationHint(s.Name))
	}
	if !s.IsDirectory && !n.lastContact.IsZero() {
		resp.LastContact = durationpb.New(n.Now().Sub(n.lastContact))
	}
	outOfContact := !s.IsDirectory && n.Now().Sub(n.lastContact) >= responseTimeout
	n.mu.Unlock()
	if s.Name != "" && !s.IsDirectory && !s.Reconciled {
		resp.Error = cmp.Or(resp.GetError(), "waiting for the directory cluster")
	}
	for _, name := range sortedKeys(s.dir.GetClusters()) {
		record, last := s.dir.GetClusters()[name], n.lastPoll(name)
		resp.Clusters = append(resp.Clusters, &v1.DirectoryCluster{
			Name: name, ClusterId: record.GetPinned().GetClusterId(), Endpoints: record.GetEndpoints(),
			Ready: last.ready(), Error: errorText(last.err), Forgotten: record.GetLoss() != nil,
		})
	}
	for _, namespace := range sortedKeys(s.dir.GetEntries()) {
		entry := n.describeEntry(namespace, s.dir.GetEntries()[namespace])
		if outOfContact && inProgress(entry.GetMove()) {
			entry.Move.Error = n.describeStranded(s, namespace)
		}
		resp.Namespaces = append(resp.Namespaces, entry)
	}
	return resp
}

// describeStranded says whether a member that is not polled keeps a moving namespace out of service.
func (n *Node) describeStranded(s state, namespace string) (problem string) {
	n.Local.View(func(t locktable.Table) {
		if state := t.Placement(namespace).State; state == lockcmd.Sealed || state == lockcmd.Away && entryOf(s.dir, namespace).GetHome() == s.Name {
			problem = "the namespace is unavailable until the directory cluster reaches cluster " + s.Name
		}
	})
	return problem
}

var abortMessages = map[dirv1.AbortCause]string{
	dirv1.AbortCause_ABORT_CAUSE_OPERATOR:    "an operator aborted the move",
	dirv1.AbortCause_ABORT_CAUSE_DEADLINE:    "the deadline passed",
	dirv1.AbortCause_ABORT_CAUSE_TARGET_LOST: "the target was declared lost",
	dirv1.AbortCause_ABORT_CAUSE_TIMEOUT:     "a cluster was not ready in time",
	dirv1.AbortCause_ABORT_CAUSE_REFUSED:     "the move could not be finished",
}

func (n *Node) describeEntry(namespace string, entry *dirv1.Entry) *v1.DirectoryEntry {
	move := proto.CloneOf(entry.GetMove())
	if phase := move.GetPhase(); phase == phaseAborting || phase == phaseAborted {
		move.Error = abortMessages[entry.GetAbortCause()]
		n.mu.Lock()
		if detail := n.aborts[namespace]; detail.move == move.GetId() && detail.text != "" {
			move.Error += ": " + detail.text
		}
		n.mu.Unlock()
	}
	if inProgress(move) {
		last := n.lastPoll(entry.GetHome())
		p := findPlacement(last.report, namespace)
		move.RemainingGrants, move.RemainingTombstones = p.GetGrants(), p.GetTombstones()
		if failure := cmp.Or(last.failures[namespace], last.err); failure != nil {
			move.Error = strings.TrimPrefix(move.GetError()+"; "+errorText(failure), "; ")
		}
	}
	return &v1.DirectoryEntry{Namespace: namespace, Cluster: entry.GetHome(), Generation: entry.GetGeneration(), Move: move}
}

const (
	resultCompleted = "completed"
	resultAborted   = "aborted"
)

func newMoveCounter() *prometheus.CounterVec {
	moves := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_sharding_moves_total", Help: "Moves of namespaces that this node has finished as the directory's leader.",
	}, []string{"result"})
	moves.WithLabelValues(resultCompleted)
	moves.WithLabelValues(resultAborted)
	return moves
}

// Collectors returns the node's metrics, which are all 0 without sharding.
func (n *Node) Collectors() []prometheus.Collector {
	gauge := func(name, help string, count func(state) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(count(n.load())) })
	}
	return []prometheus.Collector{
		n.moves,
		gauge("holdfast_sharding_unreconciled", "1 while this sharded cluster serves no namespace because it is not reconciled or not confirmed.", n.countUnreconciled),
		gauge("holdfast_sharding_unready_clusters", "Clusters that the directory's leader cannot synchronize.", n.countUnready),
		gauge("holdfast_sharding_stalled_moves", "Unfinished moves that are decided or past their deadline.", n.countStalled),
	}
}

func (n *Node) countUnreconciled(s state) int {
	if s.Name != "" && !s.Reconciled || n.isUnconfirmed(s.Sharding) && n.Local.IsLeader() {
		return 1
	}
	return 0
}

func (n *Node) countUnready(s state) (count int) {
	if !s.IsDirectory || !n.Local.IsLeader() {
		return 0
	}
	for name, record := range s.dir.GetClusters() {
		if record.GetLoss() == nil && !n.lastPoll(name).ready() {
			count++
		}
	}
	return count
}

func (n *Node) countStalled(s state) (count int) {
	for _, entry := range s.dir.GetEntries() {
		move := entry.GetMove()
		if s.IsDirectory && inProgress(move) && (move.GetPhase() != phaseDraining || n.Now().After(move.GetDeadline().AsTime())) {
			count++
		}
	}
	return count
}
