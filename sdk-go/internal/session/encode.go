package session

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// This file encodes operations, and bounds their sizes for the batcher.

func (b *batch) toProto() *v1.ExecuteRequest {
	return &v1.ExecuteRequest{SessionId: b.session, Acked: b.acked, KnownDeadlineMs: b.deadlineMS,
		Operations: mapSlice(b.ops, (*op).toProto)}
}

// toProto runs without the session's mutex, and o may be in two batches, so it must not modify o.
func (o *op) toProto() *v1.Operation {
	message := o.requestToProto()
	if o.trace != nil {
		message.Traceparent, message.Tracestate = o.trace.Parent, o.trace.State
	}
	return message
}

func (o *op) requestToProto() *v1.Operation {
	switch o.kind {
	case opAcquire:
		req := NewAcquireRequest(o.claims, o.cfg, o.wait)
		req.RequestId, req.Owner = o.id, o.owner.key()
		return &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: req}}
	case opRelease:
		req := &v1.ReleaseRequest{GrantId: o.grant, RequestId: o.id, WaiveMinHold: o.unused}
		return &v1.Operation{Operation: &v1.Operation_Release{Release: req}}
	case opConvert:
		req := proto.CloneOf(o.convert)
		req.RequestId = o.id
		return &v1.Operation{Operation: &v1.Operation_Convert{Convert: req}}
	case opRenew:
		req := &v1.RenewRequest{GrantId: o.grant, RequestId: o.id,
			Lease: durationToProto(o.cfg.Lease), MinHold: durationToProto(o.cfg.MinHold)}
		if o.cfg.SetMetadata {
			req.Metadata = &o.cfg.Metadata
		}
		return &v1.Operation{Operation: &v1.Operation_Renew{Renew: req}}
	case opCancel:
		req := &v1.CancelRequest{RequestId: o.target.id}
		return &v1.Operation{Operation: &v1.Operation_Cancel{Cancel: req}}
	}
	panic(fmt.Sprintf("holdfast: unknown operation kind %d", o.kind))
}

// NewAcquireRequest sets the fields that batched and detached acquires have in common.
func NewAcquireRequest(claims []Claim, cfg *Options, wait time.Duration) *v1.AcquireRequest {
	req := &v1.AcquireRequest{
		Wait:       durationToProto(wait),
		Priority:   cfg.Priority,
		Lease:      durationToProto(cfg.Lease),
		MaxHold:    durationToProto(cfg.MaxHold),
		LockDelay:  durationToProto(cfg.LockDelay),
		MinHold:    durationToProto(cfg.MinHold),
		OnDeadlock: cfg.OnDeadlock,
		Metadata:   cfg.Metadata,
		Parents:    grantRefsToProto(cfg.Parents),
		Enclosing:  grantRefsToProto(cfg.Enclosing),

		NotifyContention: cfg.NotifyContention,
		Cached:           cfg.Cached,
		Declaration:      cfg.Declaration.toProto(),
	}
	if len(claims) == 1 { // the common case needs no nested message
		req.Name, req.Mode = claims[0].Name, claims[0].Mode
		req.Permits, req.Take = countToProto(claims[0].Permits), countToProto(claims[0].Take)
		req.Numbered, req.Slots = claims[0].Numbered, claims[0].Slots
	} else {
		req.Claims = mapSlice(claims, claimToProto)
	}
	return req
}

func claimToProto(c Claim) *v1.Claim {
	return &v1.Claim{Name: c.Name, Mode: c.Mode, Permits: countToProto(c.Permits), Take: countToProto(c.Take),
		Numbered: c.Numbered, Slots: c.Slots}
}

func countToProto(n int) uint32 { return uint32(max(0, min(n, math.MaxInt32))) }

func grantRefsToProto(refs []GrantRef) (out []*v1.GrantRef) {
	for _, r := range refs {
		out = append(out, &v1.GrantRef{SessionId: r.SessionID, GrantId: r.GrantID})
	}
	return out
}

func (d *Declaration) toProto() *v1.Declaration {
	if d == nil {
		return nil
	}
	return &v1.Declaration{Id: d.ID, Claims: mapSlice(d.Claims, claimToProto)}
}

func durationToProto(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

func mapSlice[A, B any](list []A, f func(A) B) []B {
	out := make([]B, 0, len(list))
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}

// size returns an upper bound on the encoded size of o, in bytes.
func (o *op) size() int {
	const fixedBytes = 256 // all fields of bounded size
	switch o.kind {
	case opAcquire:
		return fixedBytes + AcquireSize(o.claims, o.cfg)
	case opConvert:
		return fixedBytes + len(o.convert.GetName()) + parentBytes*len(o.convert.GetParents())
	case opRenew:
		return 96 + len(o.cfg.Metadata)
	}
	return 96
}

// AcquireSize returns an upper bound on the encoded size of an acquire's variable-length fields.
func AcquireSize(claims []Claim, cfg *Options) int {
	size := len(cfg.Metadata) + parentBytes*(len(cfg.Parents)+len(cfg.Enclosing)) + claimsSize(claims)
	if cfg.Declaration != nil {
		size += claimsSize(cfg.Declaration.Claims)
	}
	return size
}

func claimsSize(claims []Claim) (size int) {
	for _, c := range claims {
		size += claimOverheadBytes + len(c.Name) + binary.MaxVarintLen32*len(c.Slots)
	}
	return size
}

// claimOverheadBytes is the maximum encoded size of a claim, excluding its name and slots.
const claimOverheadBytes = 32

// parentBytes is the maximum encoded size of one parent.
const parentBytes = 25

// size returns an upper bound on the encoded size, in bytes.
func (c *Trace) size() int {
	if c == nil {
		return 0
	}
	return 8 + len(c.Parent) + len(c.State)
}
