package rpc

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// denyAll rejects every RPC, as an authentication interceptor would without credentials.
func denyAll(connect.ServerFunc) connect.ServerFunc {
	return func(_ context.Context, spec connect.Spec, _ connect.ServerStream) error {
		return connect.NewError(connect.CodeUnauthenticated, "denied:"+spec.Procedure)
	}
}

func startDenyingServer(t *testing.T, version int) (url string, client *http.Client) {
	t.Helper()
	config := testConfig(panickingNode{})
	config.Interceptors = []connect.ServerInterceptor{denyAll}
	return startServer(t, NewHTTPServer(New(config).Handler()), version)
}

// No combination of method, protocol, encoding and HTTP version may bypass Config.Interceptors.
func TestInterceptorsSeeEveryMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		protocols := map[string][]connecthttp.Option{
			"Connect proto":  nil,
			"Connect JSON":   {connecthttp.WithProtoJSON()},
			"gRPC proto":     {connecthttp.WithGRPC()},
			"gRPC JSON":      {connecthttp.WithGRPC(), connecthttp.WithProtoJSON()},
			"gRPC-Web proto": {connecthttp.WithGRPCWeb()},
			"gRPC-Web JSON":  {connecthttp.WithGRPCWeb(), connecthttp.WithProtoJSON()},
		}
		isStreaming := map[string]bool{}
		for name, method := range apiMethods() {
			isStreaming["/holdfast.v1."+name] = method.IsStreamingServer()
		}
		for _, version := range []int{1, 2} {
			if version == 2 { // Reflection is a bidirectional stream, which needs HTTP/2.
				isStreaming["/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"] = true
				isStreaming["/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"] = true
			}
			url, httpClient := startDenyingServer(t, version)
			for procedure, streaming := range isStreaming {
				for protocol, options := range protocols {
					err := callEmpty(t.Context(), rpcclient.New(httpClient, url, options...), procedure, streaming)
					if connect.CodeOf(err) != connect.CodeUnauthenticated || !strings.Contains(err.Error(), "denied:"+procedure) {
						t.Errorf("%s, %s, HTTP/%d: got %v, want the interceptor's error", procedure, protocol, version, err)
					}
				}
			}
		}
	})
}

// callEmpty sends an empty message, which decodes as any request type, and returns the RPC's error.
func callEmpty(ctx context.Context, client *connect.Client, procedure string, streaming bool) error {
	if !streaming {
		return client.CallUnary(ctx, connect.Spec{Procedure: procedure}, &emptypb.Empty{}, &emptypb.Empty{})
	}
	stream, err := client.CallServerStream(ctx, connect.Spec{Procedure: procedure, StreamType: connect.StreamTypeServer}, &emptypb.Empty{})
	if err != nil {
		return err
	}
	defer stream.Close()
	return stream.Receive(&emptypb.Empty{})
}

func TestInterceptorErrorPrecedesDecodeError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, client := startDenyingServer(t, 1)
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url+acquirePath, strings.NewReader("{"))
		r.Header.Set("Content-Type", "application/json")
		if got := roundTripText(client, r); !strings.Contains(got, "denied:") {
			t.Errorf("got %s, want the interceptor's error", got)
		}
	})
}

// In particular, a client that closes its stream counts as "canceled", not "unknown".
func TestMetricsInterceptorRecordsStatusCodes(t *testing.T) {
	counter := codeCounter{counts: map[string]int{}}
	interceptor := metricsInterceptor{counter, slog.New(slog.DiscardHandler)}
	for _, err := range []error{
		nil, context.Canceled, context.DeadlineExceeded, connect.NewError(connect.CodeCanceled, ""),
		apierror.ToConnect(router.NoQuorumError()), errors.New("unclassified"),
	} {
		interceptor.record(t.Context(), "/holdfast.v1.SessionService/Events", time.Second, err)
	}
	want := map[string]int{"ok": 1, "canceled": 2, "deadline_exceeded": 1, "unavailable": 1, "unknown": 1}
	if !maps.Equal(counter.counts, want) {
		t.Errorf("got %v, want %v", counter.counts, want)
	}
}

// codeCounter counts RPCs by status code.
type codeCounter struct {
	rpctest.NopObserver
	counts map[string]int
}

func (c codeCounter) Called(_, code string, _ time.Duration) { c.counts[code]++ }
