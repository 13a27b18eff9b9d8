package serve

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/directory"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

const continuityInterval = 100 * time.Millisecond

// sharding connects package directory to the node. It implements directory.Local and rpc.Directory.
type sharding struct {
	*directory.Node
	server     *Server
	transport  *directory.HTTPTransport
	continuity directory.Continuity
}

func newSharding(s *Server) *sharding {
	settings := s.config.Sharding
	sh := &sharding{server: s, transport: directory.NewHTTPTransport(settings, s.config.Network.DialContext)}
	sh.Node = directory.New(directory.Config{
		Name: settings.Name, Clusters: settings.Endpoints(), Directory: settings.Directory, Authenticates: s.config.Authenticate,
		StartOffline: settings.StartOffline, Confirmation: &sh.continuity,
		Local: sh, Transport: sh.transport, Logger: s.log, Now: time.Now, CheckClock: s.checkClock,
	})
	return sh
}

func (s *sharding) run(ctx context.Context) {
	defer s.transport.Close()
	s.Run(ctx)
}

// watchContinuity notices when the cluster has been down (HF-31.16), until ctx is done.
func (s *sharding) watchContinuity(ctx context.Context) {
	for {
		interval := time.Second
		if s.AdmissionState().Sharding.Enabled() || len(s.Directory) > 0 {
			interval = continuityInterval
			s.continuity.Observe(s.server.members.Continuity())
		}
		if !sleep.For(ctx, interval) {
			return
		}
	}
}

func (s *sharding) AdmissionState() *lockcmd.AdmissionState { return s.server.guard.AdmissionState() }

func (s *sharding) Term() uint64 { return s.server.node.Term() }

func (s *sharding) Barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	_, err := s.server.proposer.Submit(ctx, proposer.Batch{})
	return err
}

func (s *sharding) Reverted(ctx context.Context, evidence string, tokenFloor uint64) error {
	s.server.node.Rollback().Report(rollback.Evidence{Source: "directory cluster", Detail: evidence, Kind: rollback.Mitigated})
	return s.startGrace(ctx, tokenFloor)
}

// Diverged first starts a grace period, which keeps the next leader from granting until it has seen the evidence too.
func (s *sharding) Diverged(ctx context.Context, evidence string) {
	if err := s.startGrace(ctx, 0); err != nil {
		s.Logger.Warn("cannot start a grace period before stopping", "error", err)
	}
	s.server.node.Rollback().Report(rollback.Evidence{Source: "member cluster", Detail: evidence, Kind: rollback.Diverged})
}

func (s *sharding) startGrace(ctx context.Context, tokenFloor uint64) error {
	command := &lockcmd.BeginTerm{TokenFloor: tokenFloor, GracePeriod: s.server.config.GracePeriod.Milliseconds(), StartGrace: lockcmd.GraceAfterRevert}
	var version uint32
	s.View(func(t locktable.Table) { version = t.SemanticsVersion() })
	if version < command.MinVersion() {
		return nil
	}
	_, err := s.Submit(ctx, command)
	return err
}

func (s *sharding) View(read func(locktable.Table)) { s.server.node.View(read) }

func (s *sharding) IsLeader() bool { return s.server.IsLeader() }

func (s *sharding) Submit(ctx context.Context, command lockcmd.Command) (lockcmd.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	resp, err := s.server.proposer.Submit(ctx, proposer.Batch{Commands: []lockcmd.Command{command}})
	if err != nil {
		return lockcmd.Result{}, err
	}
	return resp.Results[0], nil
}

func (s *sharding) Audit(ctx context.Context, principal, action, target string, run func() error) error {
	return s.server.services.RecordCommand(ctx, principal, action, target, run)
}

func (s *sharding) Leader(addr string) directoryv1connect.LeaderServiceClient {
	return directoryv1connect.NewLeaderServiceClient(rpcclient.New(s.server.peers.PooledHTTP(), "http://"+addr))
}

// clientProposer returns the proposer for the commands and read barriers of clients.
func (s *Server) clientProposer() router.Proposer {
	return s.sharding.Gate(tracing.Proposer{Proposer: s.proposer, Tracer: s.tracer})
}
