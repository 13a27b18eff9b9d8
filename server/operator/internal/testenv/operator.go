package testenv

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/holdfast-dev/holdfast/server/operator/internal/operator"
)

// OperatorNamespace is where the operator believes that it runs.
const OperatorNamespace = "holdfast-system"

// Operator is an operator that serves the namespaces of one test.
type Operator struct {
	// CrashAfterWrites makes the operator crash and restart after every request that changes a Kubernetes
	// object, before it sees the response. That interrupts an operation at each of its steps.
	CrashAfterWrites atomic.Bool
	// Crashes counts those restarts.
	Crashes atomic.Int64

	t          *testing.T
	env        *Env
	namespaces []string
	applied    sync.Map // the body of the latest server-side apply, by path
	stop       func()
}

// StartOperator runs an operator for some namespaces until the test ends.
func (e *Env) StartOperator(t *testing.T, namespaces ...string) *Operator {
	o := &Operator{t: t, env: e, namespaces: namespaces}
	o.Start()
	t.Cleanup(o.Stop)
	return o
}

// Start starts the operator again after Stop.
func (o *Operator) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for o.run(ctx); sleep(ctx); {
			o.run(ctx)
		}
	})
	o.stop = func() {
		cancel()
		running.Wait()
	}
}

// Stop stops the operator, and waits until it has no request in flight.
func (o *Operator) Stop() { o.stop() }

func (o *Operator) run(ctx context.Context) {
	ctx, crash := context.WithCancel(ctx)
	defer crash()
	config := rest.CopyConfig(o.env.OperatorConfig)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(request *http.Request) (*http.Response, error) {
			// Reads continue, because a manager does not stop before it has filled its cache.
			if ctx.Err() != nil && request.Method != http.MethodGet {
				return nil, errCrashed
			}
			response, err := next.RoundTrip(request)
			if err == nil && o.changed(request, response) && o.CrashAfterWrites.Load() {
				o.Crashes.Add(1)
				crash()
				return nil, errors.Join(errCrashed, response.Body.Close())
			}
			return response, err
		})
	})
	err := operator.Run(ctx, config, operator.Options{
		Namespace: OperatorNamespace, WatchNamespaces: o.namespaces, HealthAddress: "0", MetricsAddress: "0", Dial: o.env.Kubelet.Dial,
	})
	if ctx.Err() == nil {
		o.t.Errorf("the operator has stopped: %v", err)
	}
}

var errCrashed = errors.New("the operator has crashed")

// changed reports whether a request has changed an object other than an event.
func (o *Operator) changed(request *http.Request, response *http.Response) bool {
	if request.Method == http.MethodGet || response.StatusCode >= http.StatusMultipleChoices ||
		request.URL.Query().Has("dryRun") || strings.Contains(request.URL.Path, "/events") {
		return false
	}
	if request.Header.Get("Content-Type") != string(types.ApplyYAMLPatchType) {
		return true
	}
	reader, err := request.GetBody()
	if err != nil {
		return true
	}
	body, _ := io.ReadAll(reader) // It is in memory.
	previous, ok := o.applied.Swap(request.URL.Path, body)
	return !ok || !bytes.Equal(previous.([]byte), body) || response.StatusCode == http.StatusCreated
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(request *http.Request) (*http.Response, error) { return f(request) }
