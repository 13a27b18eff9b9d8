package apierror

import (
	"context"
	"net"
	"syscall"
	"testing"

	"connectrpc.com/connect/v2"
)

// HF-11.7: Connect reports both as CodeCanceled, but only a reset counts against the node.
func TestResetConnectionIsUnreachable(t *testing.T) {
	for cause, want := range map[error]bool{syscall.ECONNRESET: true, context.Canceled: false} {
		err := connect.NewError(connect.CodeCanceled, "failed").WithCause(&net.OpError{Op: "read", Net: "tcp", Err: cause})
		if got := From(err).Unreachable(); got != want {
			t.Errorf("%v: Unreachable is %t, want %t", cause, got, want)
		}
	}
}
