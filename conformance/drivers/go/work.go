package main

import (
	"context"
	"errors"
	"time"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// errFailed is the error of a function that Proceed has told to fail.
var errFailed = errors.New("the function failed")

// work is the state of a Work command.
type work struct {
	*pb.Work
	c        *holdfast.Client
	election *holdfast.Election // used only by LEAD

	proceeded context.Context // cancelled by Proceed, with errFailed as the cause if the functions must fail
	finish    context.CancelCauseFunc
}

func newWork(c *holdfast.Client, command *pb.Work) *work {
	w := &work{Work: command, c: c, election: c.Election(command.GetName())}
	w.proceeded, w.finish = context.WithCancelCause(context.Background())
	return w
}

func (w *work) proceed(fail bool) {
	if fail {
		w.finish(errFailed)
	}
	w.finish(nil)
}

// work calls the SDK's helper, and returns when that does.
func (d *driver) work(ctx context.Context, id uint64) *pb.Result {
	d.mu.Lock()
	w := d.works[id]
	d.mu.Unlock()
	push := func(r *pb.Row) { d.emit(&pb.Event{Kind: pb.EventKind_EVENT_KIND_ROW, Command: id, Row: r}) }
	var err error
	switch w.GetKind() {
	case pb.WorkKind_WORK_KIND_GROUP:
		group := w.c.Group(w.GetName(), int(w.GetPartitions()), holdfast.WithMember(w.GetValue()))
		err = group.Run(ctx, func(ctx context.Context, partition int, h *holdfast.Handle) error {
			return w.run(ctx, push, partition, h.Token())
		})
	case pb.WorkKind_WORK_KIND_LEAD:
		err = w.election.Lead(ctx, w.GetValue(), func(ctx context.Context, h *holdfast.Handle) error {
			return w.run(ctx, push, 0, h.Token())
		})
	case pb.WorkKind_WORK_KIND_UNDER:
		err = w.under(ctx, push)
	default:
		return &pb.Result{Reason: unsupported}
	}
	if err == nil {
		err = ctx.Err()
	}
	return result(err)
}

func (w *work) under(ctx context.Context, push func(*pb.Row)) error {
	ref, err := holdfast.ParseGrantRef(w.GetName())
	if err != nil {
		return err
	}
	return w.c.Under(ctx, ref, func(ctx context.Context, g *holdfast.BorrowedGrant) error {
		if err := w.run(ctx, push, 0, g.Token()); errors.Is(err, errFailed) {
			return err
		}
		return nil // a loss must be reported by Under itself
	})
}

// run is the function that every helper calls.
func (w *work) run(ctx context.Context, push func(*pb.Row), partition int, token int64) (err error) {
	inner := w.reenter(ctx)
	push(row("what", "started", "partition", partition, "token", token, "time_ms", time.Now().UnixMilli(), "inner", inner))
	select {
	case <-ctx.Done():
		time.Sleep(ms(w.GetLingerMs()))
		err = ctx.Err()
	case <-w.proceeded.Done():
		if errors.Is(context.Cause(w.proceeded), errFailed) {
			err = errFailed
		}
	}
	push(row("what", "stopped", "partition", partition, "token", token, "time_ms", time.Now().UnixMilli()))
	return err
}

// reenter returns the token of the command's reentrant lock, the reason for not getting it, or "" if there is none.
func (w *work) reenter(ctx context.Context) any {
	if w.GetReenter() == "" {
		return ""
	}
	h, ok, err := w.c.ReentrantLock(w.GetReenter()).TryAcquire(ctx)
	if err != nil {
		return result(err).GetReason()
	}
	if !ok {
		return string(holdfast.ErrHeld)
	}
	defer h.Release(ctx)
	return h.Token()
}

func (d *driver) proclaim(ctx context.Context, p *pb.Proclaim) *pb.Result {
	var election *holdfast.Election
	d.mu.Lock()
	if h := d.handles[p.GetHandle()]; h != nil {
		election = h.election
	} else if w := d.works[p.GetCommand()]; w != nil {
		election = w.election
	}
	d.mu.Unlock()
	if election == nil {
		return &pb.Result{Reason: unsupported, Message: "no election for this handle or command"}
	}
	return result(election.Proclaim(ctx, p.GetValue()))
}
