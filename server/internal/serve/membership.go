package serve

import (
	"context"
	"net/http"
	"sync"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/standby"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

const maxDescribeBytes = 4 << 10

// findCluster runs the safety check of a node that starts a cluster or, for a node without one, discovery.
func (s *Server) findCluster(ctx context.Context, dir *datadir.Dir) error {
	config := membership.DiscoveryConfig{
		Dir: dir, Port: s.port, Peers: s.peers, Join: s.config.Join, LookupHost: s.config.lookupHost,
		BootstrapExpect: s.config.BootstrapExpect, BootstrapWait: s.config.BootstrapWait, Logger: s.log,
		CheckStoreUnused: func(ctx context.Context) error {
			return backup.CheckUnused(ctx, s.config.Backup.URL, s.config.OpenBucket)
		},
	}
	if referee := s.referee.Load(); referee.WaitingFor() != nil {
		s.serveUntilOpen(peerv1connect.UnimplementedPeerServiceHandler{}) // so that no empty node joins yet
		return referee.AwaitOldCluster(ctx, config, s.failed)
	}
	if s.config.Bootstrap {
		return membership.CheckSafeToBootstrap(ctx, config)
	}
	if len(s.config.Join) == 0 || dir.ClusterID() != "" {
		return nil
	}
	discovery := membership.NewDiscovery(config)
	s.discovery.Store(discovery)
	s.serveUntilOpen(discovery)
	return discovery.Run(ctx)
}

// waitingForCluster returns the reason why findCluster is blocked, or nil.
func (s *Server) waitingForCluster() error {
	if discovery := s.discovery.Load(); discovery != nil {
		return discovery.WaitingFor()
	}
	if referee := s.referee.Load(); referee != nil {
		return referee.WaitingFor()
	}
	return nil
}

// serveUntilOpen serves the client and peer ports before the Raft node exists. Peers reach the given
// service, and clients get an error instead of a timeout.
func (s *Server) serveUntilOpen(service peerv1connect.PeerServiceHandler) {
	s.servingEarly = true
	services, peer := connect.NewServer(), http.NewServeMux()
	peerv1connect.RegisterPeerServiceHandler(services, service)
	connecthttp.Mount(peer, services, connecthttp.WithReadMaxBytes(maxDescribeBytes))
	s.serveHTTP(
		s.untilOpen((*rpc.Services).Handler, func(w http.ResponseWriter, r *http.Request, waitingFor error) {
			rpc.WriteNoCluster(w, r, s.guard, waitingFor.Error())
		}),
		s.untilOpen((*rpc.Services).PeerHandler, func(w http.ResponseWriter, r *http.Request, _ error) {
			peer.ServeHTTP(w, r)
		}))
}

// untilOpen returns a handler that uses early during findCluster and regular once the node is open.
// Requests that arrive in between wait.
func (s *Server) untilOpen(
	regular func(*rpc.Services) http.Handler, early func(http.ResponseWriter, *http.Request, error),
) http.Handler {
	handler := sync.OnceValue(func() http.Handler { return regular(s.services) })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.opened.Load() {
			if waitingFor := s.waitingForCluster(); waitingFor != nil {
				early(w, r, waitingFor)
				return
			}
			select {
			case <-s.openedSignal:
			case <-r.Context().Done():
				panic(http.ErrAbortHandler)
			case <-s.background.Done():
				panic(http.ErrAbortHandler)
			}
		}
		handler().ServeHTTP(w, r)
	})
}

// newMembers requires the Raft node to be open.
func (s *Server) newMembers(dir *datadir.Dir) *membership.Manager {
	return membership.New(membership.Config{
		Node: s.node, Dir: dir, Port: s.port, Peers: s.peers, Keys: s.nodeKeys,
		Join: s.config.Join, LookupHost: s.config.lookupHost, Bootstrap: s.config.Bootstrap,
		Promoted:  s.config.Kind == datadir.Standby && s.Kind() == datadir.Regular,
		Autopilot: s.config.Autopilot,
		ClientURL: s.clientURL, Zone: s.config.Zone, Version: s.config.Version, Report: s.report,
		IsLeader: s.proposer.IsLeader, Submit: s.submit, OnFatal: s.fail, Logger: s.log,
		RecordAction: func(ctx context.Context, action, target string, run func() error) error {
			return s.services.RecordOwnAction(ctx, action, target, run) // the services are created later
		},
	})
}

// onForeignPeer is called when this node has met a node of another cluster or incarnation.
func (s *Server) onForeignPeer(e peerport.Encounter) {
	if p := standby.FollowPromotion(e); p != nil {
		s.fail(p)
	} else if err := s.referee.Load().Judge(e); err != nil {
		s.fail(err)
	}
}
