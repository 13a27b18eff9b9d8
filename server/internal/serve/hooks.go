package serve

import (
	"context"
	"net/http"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// Hooks are the places where package dev/controls attaches to a node. A node calls each method once.
type Hooks interface {
	// WrapLog returns the log to which p proposes.
	WrapLog(log proposer.Log, node *raftnode.Node, p *proposer.Proposer) proposer.Log
	// WrapHandler returns the handler of the client port. running ends when shutdown begins.
	WrapHandler(running context.Context, next http.Handler) http.Handler
	// Interceptors returns further interceptors for the client port.
	Interceptors() []connect.ServerInterceptor
}

type noHooks struct{}

func (noHooks) WrapLog(log proposer.Log, _ *raftnode.Node, _ *proposer.Proposer) proposer.Log {
	return log
}

func (noHooks) WrapHandler(_ context.Context, next http.Handler) http.Handler { return next }

func (noHooks) Interceptors() []connect.ServerInterceptor { return nil }
