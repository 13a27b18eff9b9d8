// Package otlp exports spans to an OpenTelemetry collector with the official exporters. Only package cli imports
// it, so that users of holdfasttest do not compile them.
//
// The exporters and the SDK read most OTEL_* variables themselves. This package overrides them where they would
// expose the credentials in OTEL_EXPORTER_OTLP_HEADERS, lose spans or stop the node.
package otlp

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strconv"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Config describes the collector. Everything else comes from the OTEL_* variables.
type Config struct {
	URL     *url.URL // receives the spans; its scheme is http or https
	GRPC    bool     // use gRPC instead of HTTP
	Version string   // of the server
	Logger  *slog.Logger
}

// Exporter creates providers that send their spans to one collector.
type Exporter struct {
	config Config
	tls    *tls.Config // nil unless the variables name certificates
}

// New fails if the connection cannot have the protection that the variables ask for.
func New(config Config) (*Exporter, error) {
	tlsConfig, err := loadTLS()
	if err != nil {
		return nil, err
	}
	if tlsConfig != nil && config.URL.Scheme == "http" && !config.GRPC {
		return nil, fmt.Errorf("an http:// endpoint cannot use the certificates in %s*", envPrefix)
	}
	return &Exporter{config, tlsConfig}, nil
}

// Open returns the provider for a node without connecting to the collector. The provider exports in
// the background and drops spans when its queue is full (HF-22.3). Open also directs the process's
// OpenTelemetry errors to the logger.
func (e *Exporter) Open(nodeID string) (tracing.Provider, error) {
	ctx, log := context.Background(), e.config.Logger
	otel.SetLogger(variableLogger(log))
	// The SDK would also report OTEL_TRACES_SAMPLER, which package config interprets, as a failed export.
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {}))
	defer otel.SetErrorHandler(exportErrorHandler(log, e.config.URL.RawQuery))

	node, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(), resource.WithAttributes(
		attribute.String("service.name", "holdfast"),
		attribute.String("service.version", e.config.Version),
		attribute.String("service.instance.id", nodeID),
	), resource.WithFromEnv())
	if err != nil {
		log.Warn("ignoring invalid resource attributes", "error", err)
	}
	exporter, err := otlptrace.New(ctx, e.client())
	if err != nil {
		return nil, fmt.Errorf("create the OTLP exporter: %w", err)
	}
	return sdktrace.NewTracerProvider(
		sdktrace.WithResource(node), sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithBatcher(exporter, e.batchOptions()...),
	), nil
}

// batchOptions replaces the values on which the SDK would panic, or spin.
func (e *Exporter) batchOptions() []sdktrace.BatchSpanProcessorOption {
	positive := func(name string, fallback int) int {
		text := os.Getenv(name)
		if n, err := strconv.ParseInt(text, 10, 32); err == nil && n > 0 {
			return int(n)
		}
		if text != "" {
			e.config.Logger.Warn(invalidVariable, "variable", name, "error", "must be a positive integer")
		}
		return fallback
	}
	queue := positive("OTEL_BSP_MAX_QUEUE_SIZE", sdktrace.DefaultMaxQueueSize)
	return []sdktrace.BatchSpanProcessorOption{
		sdktrace.WithMaxQueueSize(queue),
		sdktrace.WithMaxExportBatchSize(min(queue, positive("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", sdktrace.DefaultMaxExportBatchSize))),
		sdktrace.WithBatchTimeout(time.Duration(positive("OTEL_BSP_SCHEDULE_DELAY", sdktrace.DefaultScheduleDelay)) * time.Millisecond),
	}
}
