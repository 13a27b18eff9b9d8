package rpc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// unaryCall gives an interceptor the messages of a unary RPC. It holds the response back until finish, so
// a client that has its response also finds the call in the metrics, and a slow reader adds no latency.
type unaryCall struct {
	connect.ServerStream
	request, response any
	received          time.Time // when the request was decoded, or zero
}

func (c *unaryCall) Receive(message any) error {
	err := c.ServerStream.Receive(message)
	c.request, c.received = message, time.Now()
	return err
}

func (c *unaryCall) Send(message any) error {
	c.response = message
	return nil
}

// finish returns err if it is not nil, and otherwise sends the response.
func (c *unaryCall) finish(err error) error {
	if err != nil {
		return err
	}
	return c.ServerStream.Send(c.response)
}

// metricsInterceptor records the status code and latency of each RPC, and logs it at debug level.
type metricsInterceptor struct {
	observer Observer
	logger   *slog.Logger
}

func (m metricsInterceptor) wrap(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		start := time.Now()
		if spec.StreamType != connect.StreamTypeUnary {
			err := next(ctx, spec, stream)
			m.record(ctx, spec.Procedure, time.Since(start), err)
			return err
		}
		call := &unaryCall{ServerStream: stream}
		err := next(ctx, spec, call)
		m.record(ctx, spec.Procedure, time.Since(cmp.Or(call.received, start)), err)
		return call.finish(err)
	}
}

func (m metricsInterceptor) record(ctx context.Context, procedure string, latency time.Duration, err error) {
	code := "ok"
	switch {
	case errors.Is(err, context.Canceled): // errorInterceptor maps context errors later.
		code = connect.CodeCanceled.String()
	case errors.Is(err, context.DeadlineExceeded):
		code = connect.CodeDeadlineExceeded.String()
	case err != nil:
		code = connect.CodeOf(err).String()
	}
	m.observer.Called(strings.TrimPrefix(procedure, "/holdfast.v1."), code, latency)
	if m.logger.Enabled(ctx, slog.LevelDebug) {
		tracing.Logger(ctx, m.logger).Debug("RPC finished", "procedure", procedure, "code", code, "latency", latency)
	}
}
