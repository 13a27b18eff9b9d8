package engine

import (
	"context"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// lockRows reads a lock directly from a node and returns it in the row format of PROTOCOL.md.
func lockRows(ctx context.Context, n *servers.Node, namespace, name string) ([]*pb.Row, error) {
	resp, err := holdfastv1connect.NewLockServiceClient(n.RPC()).
		GetLock(ctx, &v1.GetLockRequest{Name: name, Namespace: namespace})
	if err != nil {
		return nil, err
	}
	l := resp.GetLock()
	rows := []*pb.Row{row("what", "lock", "name", l.GetName(), "holders", l.GetHoldersTotal(),
		"waiters", l.GetWaitersTotal(), "tombstones", len(l.GetTombstones()),
		"permits", l.GetPermits(), "taken", l.GetPermitsTaken(), "frozen", l.GetFreeze() != nil, "covered", len(l.GetCoveredBy()))}
	for _, h := range l.GetHolders() {
		rows = append(rows, row("what", "holder", "name", l.GetName(), "session", h.GetSessionId(),
			"owner", h.GetOwner(), "mode", checker.ModeName(h.GetMode()), "token", h.GetGrant().GetToken(),
			"grant", h.GetGrant().GetId(), "depth", h.GetGrant().GetDepth(), "metadata", h.GetMetadata(),
			"implied", h.GetImplied(), "cached", h.GetGrant().GetCached()))
	}
	for _, w := range l.GetWaiters() {
		rows = append(rows, row("what", "waiter", "name", l.GetName(), "session", w.GetSessionId(),
			"owner", w.GetOwner(), "mode", checker.ModeName(w.GetMode()), "position", w.GetPosition(),
			"priority", w.GetPriority(), "metadata", w.GetMetadata(), "converts", w.GetConverts()))
	}
	for _, g := range l.GetTombstones() {
		rows = append(rows, row("what", "tombstone", "name", l.GetName(), "mode", checker.ModeName(g.GetMode()), "grant", g.GetGrantId(),
			"min_hold", g.GetMinHold()))
	}
	return rows, nil
}

func sessionRows(ctx context.Context, n *servers.Node, namespace string) ([]*pb.Row, error) {
	resp, err := holdfastv1connect.NewSessionServiceClient(n.RPC()).
		ListSessions(ctx, &v1.ListSessionsRequest{Namespace: namespace, PageSize: 1000})
	if err != nil {
		return nil, err
	}
	var rows []*pb.Row
	for _, s := range resp.GetSessions() {
		rows = append(rows, row("what", "session", "session", s.GetSessionId(), "namespace", s.GetNamespace(),
			"metadata", s.GetMetadata(), "ttl_ms", s.GetTtl().AsDuration().Milliseconds(), "grants", s.GetGrants(),
			"waiting", s.GetWaiting()))
	}
	return rows, nil
}

// row builds a row from alternating cell names and values, omitting zero values.
func row(cells ...any) *pb.Row {
	r := &pb.Row{Cells: map[string]string{}}
	for i := 0; i < len(cells); i += 2 {
		if text := fmt.Sprint(cells[i+1]); text != "" && text != "0" && text != "false" {
			r.Cells[cells[i].(string)] = text
		}
	}
	return r
}
