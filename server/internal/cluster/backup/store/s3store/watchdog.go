package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// stallTimeout ends a transfer that makes no progress.
const stallTimeout = time.Minute

var errStalled = fmt.Errorf("the transfer made no progress for %v", stallTimeout)

// watchdog cancels a context unless it is reset in time.
type watchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func newWatchdog(ctx context.Context) *watchdog {
	ctx, cancel := context.WithCancelCause(ctx)
	return &watchdog{ctx, cancel, time.AfterFunc(stallTimeout, func() { cancel(errStalled) })}
}

// done records that a step has ended with err, and returns the error to report.
func (w *watchdog) done(err error) error {
	w.timer.Reset(stallTimeout)
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return err
	case w.ctx.Err() != nil:
		return context.Cause(w.ctx)
	}
	return err
}

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

type writer struct {
	dst io.Writer
	*watchdog
}

func (w writer) Write(p []byte) (int, error) {
	n, err := w.dst.Write(p)
	return n, w.done(err)
}

type reader struct {
	src io.ReadCloser
	*watchdog
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.src.Read(p)
	return n, r.done(err)
}

func (r reader) Close() error {
	defer r.stop()
	return r.src.Close()
}
