package standby

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Promotion is the error with which a standby stops in order to become a regular node of a new
// incarnation (HF-25.6). It exists only in memory: if the process dies before the data directory has
// been replaced, the node restarts as a standby.
type Promotion struct {
	// won is set on the standby that won the election.
	won *peerv1.CampaignRequest
	// The other standbys join this incarnation, which they found at address.
	join    datadir.Incarnation
	address string

	standbys []string // peer addresses of the other standbys; see Standby.Prepare
}

func (*Promotion) Error() string { return "the standby stopped to be promoted" }

// FollowPromotion is called when this node has met a node of another cluster or incarnation. If it is a
// standby, and has dialed a node that comes from a promotion, it returns the error with which it must stop in
// order to join. Otherwise it returns nil.
func FollowPromotion(e peerport.Encounter) *Promotion {
	ours, theirs := datadir.ParseIncarnation(e.Self.Cluster), datadir.ParseIncarnation(e.Other.Cluster)
	if !e.Dialed || datadir.KindOf(e.Self.Node) != datadir.Standby || !theirs.IsPromotionOf(ours) {
		return nil
	}
	return &Promotion{join: theirs, address: e.Addr}
}

// Complete replaces the data directory of the stopped standby. If the winner fails to do so, Complete
// returns the reason as failure, for Config.Failure. The node then starts as a standby again, which
// releases the votes for it. After an error, the node must not start.
func (p *Promotion) Complete(ctx context.Context, dir string, key encryption.KeySource, log *slog.Logger) (failure string, err error) {
	previous, _, err := datadir.Identify(dir)
	if err != nil {
		return "", err
	}
	opts := datadir.Options{Name: raftnode.Member{ID: previous}.Name(), Key: key}
	if p.won == nil {
		return "", p.joinPromoted(ctx, dir, opts, log)
	}
	if err := p.promote(ctx, dir, opts, log); err != nil {
		log.Error("promotion failed", "error", err)
		failure = err.Error()
		if advised, ok := errors.AsType[*recovery.Error](err); ok {
			failure += "; " + advised.Hint()
		}
		if failed, ok := errors.AsType[*raftnode.EntryError](err); ok {
			failure += "; " + failed.Hint()
		}
	}
	return strings.ToValidUTF8(failure, "?"), ctx.Err()
}

// promote reads the state from disk, because a standby that has restarted without a leader has not
// applied its log.
func (p *Promotion) promote(ctx context.Context, dir string, opts datadir.Options, log *slog.Logger) error {
	source, state, err := recovery.ReadDir(ctx, dir, opts.Key, 0)
	if err != nil {
		return err
	}
	source.Description = "standby " + state.NodeID
	if p.won.GetRequest().GetForce() {
		source.Description += ", forced"
	}
	report, err := recovery.Run(ctx, source, recovery.Options{
		Dir: dir, Replace: true, Name: opts.Name, Key: opts.Key, Promotion: true,
		Grace: p.won.GetRequest().GetGrace().AsDuration(), Epoch: p.won.GetRequest().GetEpoch(), Principal: p.won.GetPrincipal(),
		AllowFutureEpoch: true, // applies only to an epoch in the request, which the CLI has checked
	})
	if err != nil {
		return err
	}
	log.Warn("promoted this standby", "epoch", report.Epoch, "index", report.Index, "principal", p.won.GetPrincipal(),
		"grace", report.Grace, "old_files", report.MovedTo, "warnings", strings.Join(report.Warnings, " "))
	return nil
}

// joinPromoted replaces the standby with an empty node of the new incarnation. It saves the addresses
// of that incarnation with the node, because --join usually lists only the old primary.
func (p *Promotion) joinPromoted(ctx context.Context, dir string, opts datadir.Options, log *slog.Logger) error {
	movedTo, err := recovery.Rejoin(ctx, dir, opts, p.join, append([]string{p.address}, p.standbys...)...)
	if err == nil {
		log.Info("joining the promoted standby", "epoch", p.join.Epoch, "address", p.address, "old_files", movedTo)
	}
	return err
}
