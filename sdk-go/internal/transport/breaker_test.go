package transport

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// breakerVectors is the schema of conformance/vectors/breaker.json, which all SDKs share.
type breakerVectors struct {
	Settings struct {
		Failures uint32 `json:"consecutive_failures"`
		OpenMS   int64  `json:"open_ms"`
		Probes   int    `json:"half_open_attempts"`
	} `json:"settings"`
	Outcomes map[string]string `json:"outcomes"`
	Cases    []struct {
		Name  string `json:"name"`
		Steps []struct {
			AtMS    int64  `json:"at_ms"`
			Call    string `json:"call"`  // run a whole attempt with this outcome
			Allow   string `json:"allow"` // start an attempt with this name
			Done    string `json:"done"`  // finish the attempt with this name
			Outcome string `json:"outcome"`
			Times   int    `json:"times"`
			Allowed bool   `json:"allowed"`
			State   string `json:"state"`
		} `json:"steps"`
	} `json:"cases"`
}

// outcomes maps the outcome names in the vectors to the errors that the transport sees.
func outcomes() map[string]error {
	wire := func(code connect.Code, r v1.ErrorReason) error {
		err := connect.NewError(code, "with detail")
		detail, _ := connectproto.NewErrorDetail(&v1.Error{Reason: r})
		err = err.WithDetail(detail)
		return apierror.From(err)
	}
	bare := func(code connect.Code) error {
		return apierror.From(connect.NewError(code, "no detail"))
	}
	return map[string]error{
		"granted": nil, "held": nil, "queued": nil,
		"invalid_argument":    bare(connect.CodeInvalidArgument),
		"not_found":           wire(connect.CodeNotFound, v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND),
		"failed_precondition": wire(connect.CodeFailedPrecondition, v1.ErrorReason_ERROR_REASON_NOT_HOLDER),
		"out_of_range":        wire(connect.CodeOutOfRange, v1.ErrorReason_ERROR_REASON_COMPACTED),
		"permission_denied":   bare(connect.CodePermissionDenied),
		"unauthenticated":     bare(connect.CodeUnauthenticated),
		"not_leader":          wire(connect.CodeUnavailable, v1.ErrorReason_ERROR_REASON_NOT_LEADER),
		"transport_error":     apierror.From(errors.New("connection reset")),
		"unavailable":         bare(connect.CodeUnavailable),
		"no_quorum":           wire(connect.CodeUnavailable, v1.ErrorReason_ERROR_REASON_NO_QUORUM),
		"outcome_unknown":     wire(connect.CodeUnavailable, v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN),
		"shutting_down":       wire(connect.CodeUnavailable, v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN),
		"attempt_timeout":     bare(connect.CodeDeadlineExceeded),
		"internal":            wire(connect.CodeInternal, v1.ErrorReason_ERROR_REASON_INTERNAL),
		"unknown":             bare(connect.CodeUnknown),
		"older_epoch":         &apierror.Error{Reason: apierror.Forked},
		"caller_cancelled":    context.Canceled,
		"rate_limited":        wire(connect.CodeResourceExhausted, v1.ErrorReason_ERROR_REASON_RATE_LIMITED),
	}
}

// HF-11.8
func TestBreakerVectors(t *testing.T) {
	data, err := os.ReadFile("../../../conformance/vectors/breaker.json")
	if err != nil {
		t.Fatal(err)
	}
	var all breakerVectors
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatal(err)
	}
	if all.Settings.Failures != breakerThreshold || all.Settings.Probes != 1 ||
		time.Duration(all.Settings.OpenMS)*time.Millisecond != breakerOpenTimeout {
		t.Fatalf("the vectors are for other settings: %+v", all.Settings)
	}
	errs := outcomes()
	verdicts := map[string]Verdict{"success": VerdictSuccess, "failure": VerdictFailure,
		"excluded": VerdictExcluded}
	for name, want := range all.Outcomes {
		err, known := errs[name]
		if got := Classify(err, name == "caller_cancelled"); !known || got != verdicts[want] {
			t.Errorf("outcome %s: verdict %d, want %s", name, got, want)
		}
	}
	for _, c := range all.Cases {
		t.Run(c.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				b := newBreaker("n1", nil)
				reports := make(map[string]func(Verdict))
				for i, s := range c.Steps {
					time.Sleep(time.Duration(s.AtMS)*time.Millisecond - time.Since(start))
					for range max(1, s.Times) {
						switch {
						case s.Done != "":
							reports[s.Done](Classify(errs[s.Outcome], s.Outcome == "caller_cancelled"))
						default:
							report, ok := b.allow()
							if ok != s.Allowed {
								t.Fatalf("step %d: allowed %v", i, ok)
							}
							if s.Allow != "" {
								reports[s.Allow] = report
							} else if ok {
								report(Classify(errs[s.Call], s.Call == "caller_cancelled"))
							}
						}
					}
					if got := b.state(); got != s.State {
						t.Fatalf("step %d: %s, want %s", i, got, s.State)
					}
				}
			})
		})
	}
}
