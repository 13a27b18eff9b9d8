package serve

import (
	"context"
	"errors"
	"strings"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// promotionDrain lets the response to the promotion reach its caller before the node stops.
const promotionDrain = 2 * time.Second

// promotion is the error with which a standby stops in order to become a regular node of a new
// incarnation (HF-25.6). It exists only in memory: if the process dies before the data directory has
// been replaced, the node restarts as a standby.
type promotion struct {
	// won is set on the standby that won the election.
	won *peerv1.CampaignRequest
	// The other standbys join this incarnation, which they found at address.
	join    datadir.Incarnation
	address string

	standbys []string // peer addresses of the other standbys; set when the node stops
}

func (*promotion) Error() string { return "the standby stopped to be promoted" }

// Promoted reports whether err, from Start or Wait, means that a standby has stopped to be promoted.
// The caller must then call Start again, with the returned configuration.
func Promoted(config Config, err error) (next Config, ok bool) {
	config.promotion, ok = errors.AsType[*promotion](err)
	return config, ok
}

// preparePromotion is called before the node stops because of err, and reports whether err is a
// promotion.
func (s *Server) preparePromotion(err error) bool {
	p, ok := errors.AsType[*promotion](err)
	if !ok {
		return false
	}
	for _, m := range s.standby.Standbys() {
		if m.ID != s.node.ID() {
			p.standbys = append(p.standbys, s.port.AddressOf(m.ID, m.Address))
		}
	}
	return true
}

// stopForPromotion lets in-flight requests finish, and makes Wait return cause.
func (s *Server) stopForPromotion(cause error) {
	s.log.Info("restarting in this process for a promotion")
	ctx, cancel := context.WithTimeout(context.Background(), promotionDrain)
	defer cancel()
	s.stop(ctx, cause)
}

// completePromotion replaces the data directory if the previous node stopped to be promoted. If the
// winner fails, it starts as a standby again, which releases the votes for it.
func (s *Server) completePromotion(ctx context.Context) error {
	p := s.config.promotion
	if p == nil {
		return nil
	}
	previous, _, err := datadir.Identify(s.config.Dir)
	if err != nil {
		return err
	}
	opts := datadir.Options{Name: raftnode.Member{ID: previous}.Name(), Key: s.config.EncryptionKey}
	if p.won == nil {
		return s.joinPromoted(ctx, p, opts)
	}
	if err := s.promote(ctx, p.won, opts); err != nil {
		s.log.Error("promotion failed", "error", err)
		s.promotionError = err.Error()
		if advised, ok := errors.AsType[*recovery.Error](err); ok {
			s.promotionError += "; " + advised.Hint()
		}
		if failed, ok := errors.AsType[*raftnode.EntryError](err); ok {
			s.promotionError += "; " + failed.Hint()
		}
		s.promotionError = strings.ToValidUTF8(s.promotionError, "?")
	}
	return ctx.Err()
}

// promote reads the state from disk, because a standby that has restarted without a leader has not
// applied its log.
func (s *Server) promote(ctx context.Context, won *peerv1.CampaignRequest, opts datadir.Options) error {
	source, state, err := recovery.ReadDir(ctx, s.config.Dir, opts.Key, 0)
	if err != nil {
		return err
	}
	source.Description = "standby " + state.NodeID
	if won.GetRequest().GetForce() {
		source.Description += ", forced"
	}
	report, err := recovery.Run(ctx, source, recovery.Options{
		Dir: s.config.Dir, Replace: true, Name: opts.Name, Key: opts.Key, Promotion: true,
		Grace: won.GetRequest().GetGrace().AsDuration(), Epoch: won.GetRequest().GetEpoch(), Principal: won.GetPrincipal(),
		AllowFutureEpoch: true, // applies only to an epoch in the request, which the CLI has checked
	})
	if err != nil {
		return err
	}
	s.log.Warn("promoted this standby", "epoch", report.Epoch, "index", report.Index, "principal", won.GetPrincipal(),
		"grace", report.Grace, "old_files", report.MovedTo, "warnings", strings.Join(report.Warnings, " "))
	return nil
}

// joinPromoted replaces the standby with an empty node of the new incarnation. It saves the addresses
// of that incarnation with the node, because --join usually lists only the old primary.
func (s *Server) joinPromoted(ctx context.Context, p *promotion, opts datadir.Options) error {
	movedTo, err := recovery.Rejoin(ctx, s.config.Dir, opts, p.join, append([]string{p.address}, p.standbys...)...)
	if err == nil {
		s.log.Info("joining the promoted standby", "epoch", p.join.Epoch, "address", p.address, "old_files", movedTo)
	}
	return err
}
