package main

import (
	"context"
	"errors"
	"iter"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// read performs the read that l describes and returns the result as rows.
func read(ctx context.Context, c *holdfast.Client, l *pb.Look) ([]*pb.Row, error) {
	var opts []holdfast.ReadOption
	listOpts := []holdfast.ListOption{holdfast.PageSize(int(l.GetPageSize()))}
	if l.GetStale() {
		opts, listOpts = append(opts, holdfast.Stale()), append(listOpts, holdfast.Stale())
	}
	switch l.GetKind() {
	case pb.LookKind_LOOK_KIND_LOCK:
		info, err := c.GetLock(ctx, l.GetName(), opts...)
		if err != nil {
			return nil, err
		}
		return lockRows(*info), nil
	case pb.LookKind_LOOK_KIND_LOCKS:
		return collectRows(c.ListLocks(ctx, l.GetName(), listOpts...), lockRows)
	case pb.LookKind_LOOK_KIND_SESSIONS:
		return collectRows(c.ListSessions(ctx, listOpts...), func(s holdfast.SessionInfo) []*pb.Row {
			return []*pb.Row{row("what", "session", "session", s.ID, "namespace", s.Namespace,
				"metadata", s.Metadata, "ttl_ms", s.TTL.Milliseconds(), "grants", s.Grants, "waiting", s.Waiting,
				"principal", s.Principal)}
		})
	case pb.LookKind_LOOK_KIND_EXPLAIN:
		e, err := c.ExplainLock(ctx, l.GetName(), opts...)
		if err != nil {
			return nil, err
		}
		return explainRows(e), nil
	case pb.LookKind_LOOK_KIND_LEADER:
		leader, ok, err := c.Election(l.GetName()).Leader(ctx, opts...)
		if err != nil || !ok {
			return nil, err
		}
		return []*pb.Row{leaderRow(leader)}, nil
	case pb.LookKind_LOOK_KIND_CANDIDATES:
		values, err := c.Election(l.GetName()).Candidates(ctx, opts...)
		var rows []*pb.Row
		for i, value := range values {
			rows = append(rows, row("what", "candidate", "value", value, "position", i+1))
		}
		return rows, err
	case pb.LookKind_LOOK_KIND_SESSION:
		id, err := c.SessionID(ctx)
		return []*pb.Row{row("what", "session", "session", id)}, err
	}
	return nil, nil
}

func collectRows[T any](seq iter.Seq2[T, error], rows func(T) []*pb.Row) ([]*pb.Row, error) {
	var out []*pb.Row
	for item, err := range seq {
		if err != nil {
			return nil, err
		}
		out = append(out, rows(item)...)
	}
	return out, nil
}

func lockRows(l holdfast.LockInfo) []*pb.Row {
	rows := []*pb.Row{row("what", "lock", "name", l.Name, "holders", l.HoldersTotal,
		"waiters", l.WaitersTotal, "tombstones", len(l.Tombstones), "permits", l.Permits, "taken", l.PermitsTaken, "frozen", l.Freeze != nil,
		"covered", len(l.CoveredBy))}
	for _, h := range l.Holders {
		rows = append(rows, row("what", "holder", "name", l.Name, "session", h.SessionID, "owner", h.Owner,
			"mode", h.Mode.Short(), "token", h.Grant.Token, "grant", h.Grant.ID, "depth", h.Grant.Depth,
			"metadata", h.Metadata, "implied", h.Implied, "cached", h.Grant.Cached, "principal", h.Principal))
	}
	for _, w := range l.Waiters {
		rows = append(rows, row("what", "waiter", "name", l.Name, "session", w.SessionID, "owner", w.Owner,
			"mode", w.Mode.Short(), "position", w.Position, "priority", w.Priority, "metadata", w.Metadata,
			"converts", w.Converts, "principal", w.Principal))
	}
	for _, g := range l.Tombstones {
		rows = append(rows, row("what", "tombstone", "name", l.Name, "mode", g.Mode.Short(), "grant", g.GrantID, "min_hold", g.MinHold))
	}
	return rows
}

func explainRows(e *holdfast.Explanation) []*pb.Row {
	var rows []*pb.Row
	if e.Waiting {
		rows = append(rows, row("what", "waiter", "session", e.Waiter.SessionID, "mode", e.Waiter.Mode.Short(),
			"position", e.Waiter.Position))
	}
	for _, s := range e.Steps {
		rows = append(rows, row("what", "step", "distance", s.Distance, "kind", s.Blocker.Kind,
			"name", s.Blocker.Name, "mode", s.Blocker.Mode.Short(), "session", s.Blocker.SessionID,
			"grant", s.Blocker.GrantID, "at_risk", s.SessionAtRisk))
	}
	return rows
}

func leaderRow(l holdfast.Leader) *pb.Row {
	return row("what", "leader", "value", l.Value, "token", l.Token, "session", l.SessionID, "vacant", l.Vacant)
}

// watch reports lock events or leaders to the runner until ctx is cancelled.
func (d *driver) watch(ctx context.Context, id uint64, w *pb.Watch) error {
	c := d.client(w.GetClient())
	push := func(r *pb.Row) {
		d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_ROW, Command: id, Row: r})
	}
	if w.GetKind() == pb.WatchKind_WATCH_KIND_LEADERS {
		for leader, err := range c.Election(w.GetName()).Observe(ctx) {
			if err != nil {
				return err
			}
			push(leaderRow(leader))
		}
		return nil
	}
	var opts []holdfast.WatchOption
	if w.GetCursor() != "" {
		opts = append(opts, holdfast.FromCursor(w.GetCursor()))
	}
	for e, err := range c.WatchLocks(ctx, w.GetName(), opts...) {
		switch {
		case errors.Is(err, holdfast.ErrCompacted):
			push(row("what", "event", "kind", "COMPACTED"))
		case err != nil:
			return err
		default:
			push(row("what", "event", "kind", e.Kind, "claims", formatClaims(e.Claims), "session", e.SessionID,
				"grant", e.GrantID, "token", e.Token, "outcome", e.Outcome, "ended", e.Ended, "cursor", e.Cursor))
		}
	}
	return nil
}
