package rpc

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// metricsInterceptor records the status code and latency of each RPC, and logs it at debug level.
type metricsInterceptor struct {
	observer Observer
	logger   *slog.Logger
}

func (m metricsInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		start := time.Now()
		resp, err := next(ctx, req)
		m.record(ctx, req.Spec().Procedure, time.Since(start), err)
		return resp, err
	}
}

func (m metricsInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func (m metricsInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, stream connect.StreamingHandlerConn) error {
		start := time.Now()
		err := next(ctx, stream)
		m.record(ctx, stream.Spec().Procedure, time.Since(start), err)
		return err
	}
}

func (m metricsInterceptor) record(ctx context.Context, procedure string, latency time.Duration, err error) {
	code := "ok"
	switch {
	case errors.Is(err, context.Canceled): // Connect maps context errors after the interceptors.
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

// decodeErrorInterceptor rejects requests that the codec could not decode, before they reach a
// service method. See decodeErrorField.
type decodeErrorInterceptor struct{}

func (decodeErrorInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if err := loadDecodeError(req.Any()); err != nil {
			return nil, err
		}
		return next(ctx, req)
	}
}

func (decodeErrorInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func (decodeErrorInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, stream connect.StreamingHandlerConn) error {
		return next(ctx, decodeErrorConn{stream})
	}
}

type decodeErrorConn struct{ connect.StreamingHandlerConn }

func (s decodeErrorConn) Receive(message any) error {
	if err := s.StreamingHandlerConn.Receive(message); err != nil {
		return err
	}
	return loadDecodeError(message)
}
