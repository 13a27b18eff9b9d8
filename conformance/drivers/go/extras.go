package main

import (
	"context"
	"runtime"
	"time"
	"weak"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// extra runs an action of the Extra command.
func (d *driver) extra(ctx context.Context, x *pb.Extra) *pb.Result {
	switch x.GetName() {
	case "context-cause":
		return d.contextCause(x.GetHandle())
	case "abandon":
		return abandon(ctx, d.client(x.GetClient()))
	case "withdraw":
		return withdraw(ctx, d.client(x.GetClient()))
	}
	return &pb.Result{Reason: unsupported}
}

func (d *driver) contextCause(handle string) *pb.Result {
	cells := map[string]string{}
	r := d.withHandle(handle, func(h *namedHandle) error {
		cause := context.Cause(h.Context())
		cells["cause"] = result(cause).GetReason()
		cells["lost"] = result(cause).GetFailure().GetLost()
		return nil
	})
	r.Rows = []*pb.Row{{Cells: cells}}
	return r
}

func abandon(ctx context.Context, c *holdfast.Client) *pb.Result {
	h, err := c.Lock("abandoned").Acquire(ctx)
	if err != nil {
		return result(err)
	}
	dropped := weak.Make(h)
	for end := time.Now().Add(2 * time.Second); dropped.Value() != nil && time.Now().Before(end); {
		time.Sleep(100 * time.Millisecond)
		runtime.GC()
	}
	return &pb.Result{Rows: []*pb.Row{row("acquired", "true")}}
}

func withdraw(ctx context.Context, c *holdfast.Client) *pb.Result {
	election := c.Election("scheduler")
	time.AfterFunc(time.Second, func() { _ = election.Resign(ctx) }) // there is nothing to release
	_, err := election.Campaign(ctx, "")
	return &pb.Result{Rows: []*pb.Row{row("campaign", result(err).GetReason())}}
}
