package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/fence"
)

// result converts the error of an SDK call, which may be nil, to a protocol result.
func result(err error) *pb.Result {
	if err == nil {
		return &pb.Result{}
	}
	r := &pb.Result{Message: err.Error(), Failure: &pb.Failure{Unavailable: errors.Is(err, holdfast.ErrUnavailable)}}
	var lost *holdfast.LostError
	var e *holdfast.Error
	switch {
	case errors.As(err, &lost):
		r.Reason, r.Failure.Lost = "LOST", string(lost.Reason)
	case errors.As(err, &e):
		r.Reason = string(e.Reason)
		r.Failure.Field, r.Failure.Limit, r.Failure.Position = e.Field, e.Limit, uint32(e.Position)
		r.Failure.RetryAfterMs = uint32(e.RetryAfter.Milliseconds())
		for _, b := range e.Blockers {
			r.Failure.Blockers = append(r.Failure.Blockers, row("kind", b.Kind, "name", b.Name,
				"mode", b.Mode.Short(), "session", b.SessionID, "grant", b.GrantID))
		}
		for _, s := range e.Cycle {
			r.Failure.Cycle = append(r.Failure.Cycle, row("session", s.SessionID, "name", s.Claim.Name,
				"mode", s.Claim.Mode.Short()))
		}
	case errors.Is(err, errFailed):
		r.Reason = "FAILED"
	case errors.Is(err, fence.ErrStale):
		r.Reason = "STALE"
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		r.Reason = string(holdfast.ErrCancelled)
	default:
		r.Reason = fmt.Sprintf("%T", err)
	}
	return r
}

// row builds a row from alternating names and values, omitting zero values.
func row(cells ...any) *pb.Row {
	r := &pb.Row{Cells: map[string]string{}}
	for i := 0; i < len(cells); i += 2 {
		if text := fmt.Sprint(cells[i+1]); text != "" && text != "0" && text != "false" {
			r.Cells[cells[i].(string)] = text
		}
	}
	return r
}

func claimsToProto(claims []holdfast.Claim) []*pb.Claim {
	var out []*pb.Claim
	for _, c := range claims {
		out = append(out, &pb.Claim{Name: c.Name, Mode: c.Mode.Short(), Permits: uint32(c.Permits), Take: uint32(c.Take)})
	}
	return out
}

func formatClaims(claims []holdfast.Claim) string {
	var out []string
	for _, c := range claims {
		out = append(out, c.Name+":"+c.Mode.Short())
	}
	return strings.Join(out, ",")
}

func convertInts[To, From int | uint32](numbers []From) (out []To) {
	for _, n := range numbers {
		out = append(out, To(n))
	}
	return out
}
