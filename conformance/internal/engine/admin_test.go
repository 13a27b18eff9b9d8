package engine

import (
	"context"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

func TestRetryAdmin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		code := func(c connect.Code) error { return connect.NewError(c, "injected") }
		unavailable, ended := code(connect.CodeUnavailable), code(connect.CodeFailedPrecondition)
		for name, c := range map[string]struct {
			responses []error
			ok        bool
		}{
			"immediate success":         {[]error{nil}, true},
			"success after failover":    {[]error{unavailable, unavailable, nil}, true},
			"earlier attempt succeeded": {[]error{unavailable, ended}, true},
			"rejected":                  {[]error{ended}, false},
			"retry rejected":            {[]error{unavailable, code(connect.CodePermissionDenied)}, false},
		} {
			ex := &execution{ctx: context.Background(), env: Env{Servers: servers.External("http://127.0.0.1:1"), Scale: 1}}
			calls := 0
			err := ex.retryAdmin(func(context.Context, holdfastv1connect.AdminServiceClient) error {
				calls++
				return c.responses[calls-1]
			})
			if (err == nil) != c.ok || calls != len(c.responses) {
				t.Errorf("%s: unexpected result %v after %d calls", name, err, calls)
			}
		}
	})
}
