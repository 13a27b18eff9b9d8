package rpc

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/codec"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// shortcut serves what SDKs call most: Execute in its binary form over Connect. It answers as connect does, without
// the steps that only other calls and protocols need, and in memory that it uses again. A call with anything unusual
// about it is left to connect.
type shortcut struct {
	lockService
	connect http.Handler
	errors  *connect.ErrorWriter
}

// desk is the memory that a call leaves to the next one.
type desk struct {
	body    bytes.Buffer // of the request, then of the response
	request codec.Request
	room    callRoom
	spared  int // calls in a row that needed little of it
}

// A desk never shrinks, and no budget counts one that waits for a call.
const (
	deskSmall  = 16 << 10 // bytes of a body that is kept whatever is needed of it
	deskMost   = 2 << 20  // of one that is kept at all
	deskSpares = 16       // calls that need less than an eighth of it, for which one in between is kept
)

// worthKeeping tells whether the next call is to have it, after one whose longer body had so many bytes.
func (d *desk) worthKeeping(used int) bool {
	size := d.body.Cap()
	if d.spared++; size <= max(deskSmall, 8*used) {
		d.spared = 0
	}
	return size <= deskMost && d.spared <= deskSpares
}

var desks = sync.Pool{New: func() any { return new(desk) }}

func (s shortcut) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	timeout, plain := timeoutOf(r.Header)
	if !plain || r.Header.Get("Content-Type") != "application/proto" {
		s.connect.ServeHTTP(w, r)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	d := desks.Get().(*desk)
	d.body.Reset()
	length, err := d.body.ReadFrom(r.Body)
	if err == nil {
		err = s.answer(ctx, d)
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		err = connect.NewError(connect.CodeDeadlineExceeded, err)
	}
	if err != nil {
		_ = s.errors.Write(w, r, err) // it fails only if the caller has gone
		return
	}
	w.Header().Set("Content-Type", "application/proto")
	w.Header().Set("Content-Length", strconv.Itoa(d.body.Len())) // else a long one goes in chunks, a write more
	_, err = w.Write(d.body.Bytes())
	done := err == nil && ctx.Err() == nil // else the answer, or a try that was given up, may still be on its way
	if done && length <= shortBinary && d.worthKeeping(max(int(length), d.body.Len())) {
		desks.Put(d)
	}
}

// timeoutOf gives how long a call over Connect may take, at most our patience. If the headers are not plain, connect
// has something to say about them.
func timeoutOf(h http.Header) (timeout time.Duration, plain bool) {
	if version := h.Get("Connect-Protocol-Version"); version != "" && version != "1" {
		return 0, false
	}
	ms := h.Get("Connect-Timeout-Ms")
	if ms == "" {
		return patience, true
	}
	n, err := strconv.ParseUint(ms, 10, 32)
	return min(time.Duration(n)*time.Millisecond, patience), err == nil
}

// answer puts the response in the place of the request.
func (s shortcut) answer(ctx context.Context, d *desk) (err error) {
	const procedure = holdfastv1connect.LockServiceExecuteProcedure
	defer func() {
		if cause := recover(); cause != nil {
			err = s.panicked(procedure, cause)
		}
	}()
	request := &d.request.Message
	if refusal := s.decodes.decode(d.body.Bytes(), shortBinary, func() *v1.Error {
		return noMessage(request, d.request.Unmarshal(d.body.Bytes()))
	}); refusal != nil {
		return connectError(refusal)
	}
	start := time.Now()
	d.room.reset()
	response, err := s.execute(ctx, request, &d.room)
	observer{s.Services}.called(ctx, procedure, time.Since(start), err)
	if err != nil {
		return err
	}
	d.body.Reset()
	data, err := codec.MarshalAppend(d.body.AvailableBuffer(), response)
	d.body.Write(data)
	return err
}
