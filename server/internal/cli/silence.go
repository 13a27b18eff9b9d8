package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
)

// A node that is frozen, or whose machine has gone amid a call, breaks no connection, and a call that waits for a lock may
// take any time. So where there are other endpoints, a node is asked beside a slow call whether it is still there.
const (
	probeEvery = time.Second
	probeLimit = 2 * time.Second
)

func (n *node) silence() error {
	return connect.NewError(connect.CodeUnavailable, fmt.Errorf("%s has fallen silent", n.url))
}

// attend runs a call at a node, and breaks it off if the node falls silent. That one is the last to be asked
// from then on, as is one whose call was interrupted before that could be told.
func (s *service) attend(ctx context.Context, n *node, call func(context.Context) error) error {
	if len(s.nodes) == 1 {
		return call(ctx)
	}
	silent := n.silence()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.abortOnFailover(ctx, n, func() { cancel(silent) })
	go func() {
		for {
			select {
			case <-time.After(probeEvery):
			case <-ctx.Done():
				return
			}
			if s.isSilent(ctx, n) {
				cancel(silent)
			}
		}
	}()
	err := call(ctx)
	if err == nil || ctx.Err() == nil {
		return err
	}
	s.nodes = append(slices.DeleteFunc(s.nodes, func(other *node) bool { return other == n }), n)
	if errors.Is(context.Cause(ctx), silent) {
		return silent
	}
	return err
}

// isSilent tells whether a node neither answers nor refuses in time. Any answer will do.
func (s *service) isSilent(ctx context.Context, n *node) bool {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, n.url, nil)
	if err != nil {
		return false // the call says what is wrong
	}
	response, err := s.http.Do(request)
	if err == nil {
		_ = response.Body.Close()
	}
	return errors.Is(err, context.DeadlineExceeded)
}
