// Package otlp exports spans to an OpenTelemetry collector. Only package cli imports it, so that users
// of holdfasttest do not compile the exporter.
//
// The OpenTelemetry SDK batches and converts the spans, and this package sends them. The official
// clients for HTTP and gRPC both link grpc-go, which would be a second RPC stack.
package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/time/rate"

	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Config describes the collector. Everything else comes from the OTEL_* variables.
type Config struct {
	Endpoint string // base URL; if empty, the environment decides
	GRPC     bool   // use gRPC instead of HTTP
	Version  string // of the server
	Logger   *slog.Logger
}

// Open returns the provider for a node without connecting to the collector. The provider exports in
// the background and drops spans when its queue is full (HF-22.3). Open also directs the process's
// OpenTelemetry errors to the logger, at most one per minute.
func (c Config) Open(nodeID string) (tracing.Provider, error) {
	warnings := &rate.Sometimes{Interval: time.Minute}
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		warnings.Do(func() { c.Logger.Warn("failed to export spans", "error", err) })
	}))
	ctx := context.Background()
	node, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(), resource.WithAttributes(
		attribute.String("service.name", "holdfast"),
		attribute.String("service.version", c.Version),
		attribute.String("service.instance.id", nodeID),
	), resource.WithFromEnv())
	if err != nil {
		c.Logger.Warn("ignoring invalid resource attributes", "error", err)
	}
	s, err := c.settings()
	if err != nil {
		return nil, fmt.Errorf("create the OTLP exporter: %w", err)
	}
	exporter, err := otlptrace.New(ctx, newClient(s))
	if err != nil {
		return nil, fmt.Errorf("create the OTLP exporter: %w", err)
	}
	return sdktrace.NewTracerProvider(
		sdktrace.WithResource(node), sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithBatcher(exporter),
	), nil
}
