package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"golang.org/x/time/rate"
)

const (
	invalidVariable = "ignoring an invalid OTEL_* variable"
	// minSecretLength keeps words such as "Bearer" from being taken for secrets.
	minSecretLength = 8
)

// exportErrorHandler logs at most one error per minute. An error can quote up to 4 MiB of the collector's response,
// which can in turn quote the request's headers and query.
func exportErrorHandler(log *slog.Logger, query string) otel.ErrorHandler {
	var replacements []string
	pairs := env("HEADERS") + "," + strings.ReplaceAll(query, "&", ",")
	for _, word := range strings.FieldsFunc(pairs, func(r rune) bool { return r == ',' || r == '=' }) {
		if decoded, err := url.PathUnescape(word); err == nil {
			word += " " + decoded // a query is sent in its encoded form
		}
		for part := range strings.FieldsSeq(word) {
			if len(part) >= minSecretLength {
				replacements = append(replacements, part, "[redacted]")
			}
		}
	}
	redactor, warnings := strings.NewReplacer(replacements...), &rate.Sometimes{Interval: time.Minute}
	return otel.ErrorHandlerFunc(func(err error) {
		warnings.Do(func() {
			log.Warn("failed to export spans", "error", fmt.Sprintf("%.500s", redactor.Replace(err.Error())))
		})
	})
}

// variableLogger receives the exporters' complaints about variables. It drops their attributes, which quote
// a malformed header in full.
func variableLogger(log *slog.Logger) logr.Logger {
	return logr.FromSlogHandler(messageHandler{log})
}

type messageHandler struct{ log *slog.Logger }

func (messageHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}
func (h messageHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h messageHandler) WithGroup(string) slog.Handler      { return h }

func (h messageHandler) Handle(_ context.Context, record slog.Record) error {
	h.log.Warn(invalidVariable, "error", "cannot "+record.Message)
	return nil
}
