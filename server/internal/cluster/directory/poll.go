package directory

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// pollResult is what the coordinator remembers of its last poll of a cluster.
type pollResult struct {
	report   *dirv1.InspectResponse // nil if the cluster did not respond
	err      error
	failures map[string]error // by namespace
	tokens   []byte           // the last list that the reporting incarnation accepted

	policyRevision uint64 // the revision of the member's policy that the exports have; 0 if unknown
}

func (p pollResult) ready() bool {
	return p.err == nil && p.report.GetReconciled() && !p.report.GetUnconfirmed()
}

// round compares one report of a cluster with the directory, and sends what differs.
type round struct {
	pollResult
	node  *Node
	state state
	name  string
	wait  time.Duration // until the next round

	silent map[string]error // the targets of moves that have not responded in this round
}

// poll runs a round, and returns the time until the next one is due.
func (n *Node) poll(ctx context.Context, name string) time.Duration {
	r := &round{node: n, state: n.load(), name: name, wait: idleInterval}
	if !r.state.surveyed() || r.state.dir.GetClusters()[name] == nil {
		return idleInterval
	}
	if n.isUnconfirmed(r.state.Sharding) {
		return busyInterval
	}
	last := n.lastPoll(name)
	r.failures, r.silent = map[string]error{}, map[string]error{}
	r.err = r.run(ctx, last)
	if errors.Is(r.err, errConflict) || ctx.Err() != nil {
		return busyInterval
	}
	if r.err != nil && last.err == nil {
		n.Logger.Warn("cannot synchronize a cluster with the directory", "cluster", name, "error", r.err)
	} else if r.ready() && !last.ready() {
		n.Logger.Info("cluster is synchronized with the directory", "cluster", name)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.polls[name] = r.pollResult
	if r.report.GetUnconfirmed() {
		r.wait = min(r.wait, retryInterval)
	} else if r.report != nil {
		n.progress[name] = r.report
	}
	if r.err != nil || len(r.failures) > 0 {
		return retryInterval
	}
	return r.wait
}

func (n *Node) lastPoll(name string) pollResult {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.polls[name]
}

func (r *round) run(ctx context.Context, last pollResult) (err error) {
	record := r.state.dir.GetClusters()[r.name]
	if isSettling(record) {
		return r.recheckLoss(ctx, record)
	}
	req := &dirv1.InspectRequest{Name: r.name}
	if r.name != r.state.Name {
		req.KnownPolicyRevision = new(last.policyRevision)
	}
	if r.report, err = r.node.inspectCluster(ctx, r.state, req); err != nil {
		return err
	}
	if err := cmp.Or(r.node.checkCurrent(ctx, r.name, r.report), checkID(record, r.report)); err != nil {
		return err
	}
	if !same(r.report.GetDirectory(), r.state.self) {
		r.wait = 0
		return r.node.attach(ctx, r.state, r.name, r.report)
	}
	if !same(r.report.GetCluster(), record.GetPinned()) {
		return r.pin(ctx, record)
	}
	if same(r.report.GetCluster(), last.report.GetCluster()) {
		r.tokens = last.tokens
	}
	// Tokens and the copy come first, so that redirected clients find them in place.
	shareErr := r.share(ctx)
	if shareErr != nil && !isRefusal(shareErr) {
		return shareErr
	}
	if err := cmp.Or(r.placeAll(ctx), r.followPolicy(ctx, last), shareErr); err != nil {
		return err
	}
	for _, namespace := range sortedKeys(r.failures) {
		if !inProgress(entryOf(r.state.dir, namespace).GetMove()) { // The status of a move shows its own failure.
			return fmt.Errorf("namespace %s: %w", namespace, r.failures[namespace])
		}
	}
	return nil
}

func (n *Node) inspectCluster(ctx context.Context, s state, req *dirv1.InspectRequest) (*dirv1.InspectResponse, error) {
	req.Pinned = s.dir.GetClusters()[req.GetName()].GetPinned()
	return call[*dirv1.InspectResponse](ctx, n, s, req.GetName(), req)
}

// checkID refuses a cluster that was wiped, or that has another cluster's name (HF-31.3).
func checkID(record *dirv1.Cluster, report *dirv1.InspectResponse) error {
	if want, got := record.GetPinned().GetClusterId(), report.GetCluster().GetClusterId(); want != "" && want != got {
		return refusef("its cluster ID is %s instead of %s; restore the original cluster, or declare it lost", got, want)
	}
	return nil
}

func (n *Node) attach(ctx context.Context, s state, name string, report *dirv1.InspectResponse) error {
	// A pinned cluster follows another directory only if it was restored from before that one was replaced.
	replace := s.dir.GetReplaces() || report.GetCluster().GetClusterId() == s.dir.GetClusters()[name].GetPinned().GetClusterId()
	_, err := call[*dirv1.ApplyResponse](ctx, n, s, name, &dirv1.ApplyRequest{
		Cluster: report.GetCluster(), Directory: s.self,
		Change: &dirv1.ApplyRequest_Attach{Attach: &dirv1.Attach{Replace: replace}},
	})
	return err
}

// pin records a new incarnation before it is sent any placement. A coordinator that sees the pin
// therefore also sees every move in which the earlier incarnations took part (HF-31.8).
func (r *round) pin(ctx context.Context, seen *dirv1.Cluster) error {
	return r.node.decide(ctx, "sharding.pin", fmt.Sprintf("%s in epoch %d", r.name, r.report.GetCluster().GetEpoch()), func(d *dirv1.Directory) error {
		record := d.GetClusters()[r.name]
		if !proto.Equal(record, seen) {
			return errConflict
		}
		record.Pinned, record.Loss = r.report.GetCluster(), nil
		return nil
	})
}

func (r *round) call(ctx context.Context, req *dirv1.ApplyRequest) (*dirv1.ApplyResponse, error) {
	req.Cluster, req.Directory = r.report.GetCluster(), r.state.self
	return call[*dirv1.ApplyResponse](ctx, r.node, r.state, r.name, req)
}

func (r *round) send(ctx context.Context, req *dirv1.ApplyRequest) error {
	_, err := r.call(ctx, req)
	return err
}

// share sends a member the directory and the API tokens, if they have changed (HF-31.12).
func (r *round) share(ctx context.Context) error {
	if r.name == r.state.Name {
		return nil
	}
	if !isCurrent(r.report.GetCopy(), r.state.dir) {
		if err := r.send(ctx, &dirv1.ApplyRequest{Change: &dirv1.ApplyRequest_Copy{Copy: r.state.dir}}); err != nil {
			return err
		}
	}
	if tokens := r.node.exportTokens(); !bytes.Equal(tokens, r.tokens) {
		if err := r.send(ctx, &dirv1.ApplyRequest{Change: &dirv1.ApplyRequest_Tokens{Tokens: tokens}}); err != nil {
			return fmt.Errorf("synchronize API tokens: %w", err)
		}
		r.tokens = tokens
	}
	return nil
}

// placeAll takes one step for each namespace. A cluster is reconciled only by a round that finds none to
// take.
func (r *round) placeAll(ctx context.Context) error {
	agrees := true
	for _, have := range r.placements() {
		agreed, err := r.step(ctx, entryOf(r.state.dir, have.GetNamespace()), have)
		agrees = agrees && agreed
		if err != nil && (!isRefusal(err) || !r.report.GetReconciled()) {
			return fmt.Errorf("namespace %s: %w", have.GetNamespace(), err)
		}
		if err != nil && !errors.Is(err, errConflict) {
			r.failures[have.GetNamespace()] = err
		}
	}
	if !agrees || r.report.GetReconciled() {
		return nil
	}
	if err := r.adoptTokenCounter(ctx); err != nil {
		return err
	}
	r.wait = 0
	return r.send(ctx, &dirv1.ApplyRequest{Change: &dirv1.ApplyRequest_Reconcile{Reconcile: &dirv1.Reconcile{TokenFloor: r.state.dir.GetTokenFloor()}}})
}

// step takes the next step for one namespace, and reports whether its record already agreed with the entry.
func (r *round) step(ctx context.Context, entry *dirv1.Entry, have *dirv1.Placement) (agreed bool, err error) {
	isHome := entry.GetHome() == r.name
	if isHome && have.GetState() == away && have.GetGeneration() == entry.GetGeneration() {
		return false, r.reassignDeclined(ctx, have.GetNamespace(), entry)
	}
	want := r.nextPlacement(entry, have)
	if want != nil {
		err = r.place(ctx, entry, have, want)
	} else if isHome && r.report.GetReconciled() {
		err = r.advanceMove(ctx, entry, have)
	}
	if isHome && isUndecided(entry.GetMove()) && isRefusal(err) && !errors.Is(err, errConflict) {
		err = r.node.abortFor(ctx, have.GetNamespace(), entry, dirv1.AbortCause_ABORT_CAUSE_REFUSED, err)
	}
	return want == nil, err
}

// adoptTokenCounter raises the directory cluster's token counter to that of a new member. The member may
// have had clients before it joined, and redirects them there once it is reconciled (HF-31.2).
func (r *round) adoptTokenCounter(ctx context.Context) error {
	var own uint64
	r.node.Local.View(func(t locktable.Table) { own = t.TokenCounter() })
	switch {
	case len(r.report.GetPlacements()) > 0 || r.report.GetTokenCounter() <= own:
		return nil
	case !r.state.Reconciled:
		return errors.New("waiting for the directory cluster to be reconciled")
	}
	return r.node.submit(ctx, &lockcmd.Reconcile{Guard: r.state.guard(), TokenFloor: r.report.GetTokenCounter()})
}

// placements returns the reported records, followed by the implicit ones of other listed namespaces.
func (r *round) placements() []*dirv1.Placement {
	all, implicit := slices.Clone(r.report.GetPlacements()), away
	if r.name == r.state.Name {
		implicit = serving
	}
	for _, namespace := range sortedKeys(r.state.dir.GetEntries()) {
		if findPlacement(r.report, namespace) == nil {
			all = append(all, &dirv1.Placement{Namespace: namespace, State: implicit})
		}
	}
	return all
}

func findPlacement(report *dirv1.InspectResponse, namespace string) *dirv1.Placement {
	i, found := slices.BinarySearchFunc(report.GetPlacements(), namespace,
		func(p *dirv1.Placement, namespace string) int { return cmp.Compare(p.GetNamespace(), namespace) })
	if !found {
		return nil
	}
	return report.GetPlacements()[i]
}

// nextPlacement returns the record that should replace have, or nil if it agrees with the entry.
func (r *round) nextPlacement(entry *dirv1.Entry, have *dirv1.Placement) *dirv1.Placement {
	want := &dirv1.Placement{Namespace: have.GetNamespace(), Generation: entry.GetGeneration(), State: serving, Home: entry.GetHome()}
	switch move := entry.GetMove(); {
	case entry.GetHome() != r.name:
		// A sealed source waits for the target, which may yet decline the namespace.
		if have.GetState() == away || have.GetState() == sealed && move.GetPhase() == phaseActivating {
			return nil
		}
		want.State = away
	case lacksSettings(have, entry.GetArrival()): // A move can start only after the import.
	case move.GetPhase() == phaseDraining:
		want.State, want.Home = draining, move.GetTarget()
	case move.GetPhase() == phaseRevoking:
		want.State, want.Home = revoking, move.GetTarget()
	}
	if have.GetGeneration() == want.GetGeneration() && have.GetState() >= want.GetState() {
		return nil
	}
	return want
}

func (r *round) place(ctx context.Context, entry *dirv1.Entry, have, want *dirv1.Placement) error {
	if have.GetGeneration() > want.GetGeneration() {
		return refusef("cluster %s has generation %d, which is ahead of the directory", r.name, have.GetGeneration())
	}
	if lacksSettings(have, entry.GetArrival()) || want.GetState() == away && entry.GetArrival() != 0 {
		if err := r.deliverExport(ctx, want.GetNamespace(), entry.GetArrival()); err != nil {
			return err
		}
	}
	change := &dirv1.Place{Placement: want}
	if want.GetState() != away {
		change.TokenFloor, change.ExportGeneration = r.state.dir.GetTokenFloor(), entry.GetArrival()
		change.Activates = entry.GetMove().GetPhase() == phaseActivating
	}
	r.wait = 0
	return r.send(ctx, &dirv1.ApplyRequest{Change: &dirv1.ApplyRequest_Place{Place: change}})
}
