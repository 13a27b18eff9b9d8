package baseline

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// echoService grants every Acquire immediately, without Raft or a lock table.
type echoService struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	grants atomic.Int64
}

func (e *echoService) Acquire(_ context.Context, r *v1.AcquireRequest) (*v1.AcquireResponse, error) {
	return &v1.AcquireResponse{
		Outcome: v1.Outcome_OUTCOME_GRANTED,
		Grant: &v1.Grant{Id: e.grants.Add(1), Token: 1, Depth: 1, Claims: []*v1.Claim{{Name: r.GetName(),
			Mode: v1.Mode_MODE_EXCLUSIVE}}},
		Stamp: &v1.Stamp{Index: 1},
	}, nil
}

func protocols() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP1(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// ServeEcho runs the echo server until in reaches EOF. Compression is disabled, as in Holdfast.
func ServeEcho(args []string, in io.Reader) error {
	flags := flag.NewFlagSet("echo", flag.ContinueOnError)
	address := flags.String("listen", "", "listen address")
	if err := flags.Parse(args); err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle(holdfastv1connect.NewLockServiceHandler(&echoService{}, connect.WithCompression("gzip", nil, nil)))
	server := &http.Server{Addr: *address, Handler: mux, Protocols: protocols(), ReadHeaderTimeout: 10 * time.Second}
	go func() {
		_, _ = io.Copy(io.Discard, in)
		_ = server.Close()
	}()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Echo is an echo server running in a child process. It measures the cost of an RPC alone.
type Echo struct {
	process *proc.Process
	url     string
}

// StartEcho starts an echo server and waits for it to listen. self is the bench executable.
func StartEcho(ctx context.Context, g *proc.Group, self, dir string) (*Echo, error) {
	port, err := proc.FreePorts(1)
	if err != nil {
		return nil, err
	}
	p, err := g.Start(proc.Command{Name: "echo", Path: self, Pipes: true, LogFile: filepath.Join(dir, "echo.log"),
		Args: []string{"child", "echo", "--listen", proc.Address(port)}})
	if err != nil {
		return nil, err
	}
	e := &Echo{process: p, url: "http://" + proc.Address(port)}
	for range 100 {
		conn, err := net.Dial("tcp", proc.Address(port))
		if err == nil {
			return e, conn.Close()
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-p.Exited():
			return nil, errors.New(p.ExitSummary())
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil, errors.New("timed out waiting for the echo server")
}

// Stop terminates the server.
func (e *Echo) Stop() { e.process.Stop(time.Second) }

// Protocol selects the RPC protocol, encoding and HTTP version.
type Protocol string

// JSON, Connect and GRPC are also values of the load generator's --protocol flag.
const (
	JSON    Protocol = "json"    // Connect, HTTP/1.1
	Connect Protocol = "connect" // Connect binary, HTTP/1.1
	GRPC    Protocol = "grpc"    // gRPC, HTTP/2 without TLS
	// ConnectHTTP2 is Connect binary over HTTP/2 without TLS.
	ConnectHTTP2 Protocol = "connect2"
)

// Description returns the label used in reports.
func (p Protocol) Description() string {
	switch p {
	case JSON:
		return "Connect JSON, HTTP/1.1"
	case GRPC:
		return "gRPC, HTTP/2"
	case ConnectHTTP2:
		return "Connect binary, HTTP/2"
	case Connect:
	}
	return "Connect binary, HTTP/1.1"
}

func (p Protocol) client(http *http.Client, url string) holdfastv1connect.LockServiceClient {
	options := []connect.ClientOption{connect.WithAcceptCompression("gzip", nil, nil)}
	switch p {
	case JSON:
		options = append(options, connect.WithProtoJSON())
	case GRPC:
		options = append(options, connect.WithGRPC())
	case Connect, ConnectHTTP2:
	}
	return holdfastv1connect.NewLockServiceClient(http, url, options...)
}

func (p Protocol) transport(callers int) *http.Transport {
	enabled := new(http.Protocols)
	enabled.SetHTTP1(p == JSON || p == Connect)
	enabled.SetUnencryptedHTTP2(p == GRPC || p == ConnectHTTP2)
	return &http.Transport{Protocols: enabled, MaxIdleConns: callers, MaxIdleConnsPerHost: callers,
		DialContext: (&net.Dialer{Timeout: 10 * time.Second}).DialContext}
}

// callersPerTransport is the number of callers that share an http.Transport. They use a single
// connection with HTTP/2 and one each with HTTP/1.1.
const callersPerTransport = 16

// Measure runs a closed loop of unary calls. If dedicated is set, callers do not share transports.
func (e *Echo) Measure(ctx context.Context, p Protocol, callers int, dedicated bool, warmUp, duration time.Duration,
) (load.Result, error) {
	perTransport := callersPerTransport
	if dedicated {
		perTransport = 1
	}
	call, cleanup, err := e.newCallers(ctx, p, callers, perTransport)
	if err != nil {
		return load.Result{}, err
	}
	defer cleanup()
	r := load.Run(ctx, callers, warmUp, duration, func(ctx context.Context, worker int) (time.Duration, error) {
		start := time.Now()
		err := call(ctx, worker)
		return time.Since(start), err
	})
	if r.Completed == 0 {
		return r, errors.Join(errors.New("no echo call completed"), r.Err)
	}
	return r, nil
}

// PeriodicCallCPU returns the server's CPU usage, in cores, when each caller makes one call per
// interval. It is the baseline for session keepalives.
func (e *Echo) PeriodicCallCPU(ctx context.Context, p Protocol, callers, connections int, interval,
	duration time.Duration) (float64, error) {
	call, cleanup, err := e.newCallers(ctx, p, callers, max(1, callers/connections))
	if err != nil {
		return 0, err
	}
	defer cleanup()
	before, err := e.process.CPU()
	if err != nil {
		return 0, err
	}
	runCtx, stop := context.WithTimeout(ctx, duration)
	defer stop()
	var wg sync.WaitGroup
	errs := make(chan error, callers)
	for worker := range callers {
		wg.Go(func() {
			for wait := rand.N(interval); ; wait = interval {
				select {
				case <-runCtx.Done():
					return
				case <-time.After(wait):
				}
				if err := call(ctx, worker); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	after, err := e.process.CPU()
	return (after - before).Seconds() / duration.Seconds(), errors.Join(err, <-errs)
}

// newCallers connects n callers. It returns a function that makes one call and a function that
// closes the connections.
func (e *Echo) newCallers(ctx context.Context, p Protocol, n, perTransport int,
) (call func(ctx context.Context, caller int) error, cleanup func(), err error) {
	clients := make([]holdfastv1connect.LockServiceClient, (n+perTransport-1)/perTransport)
	transports := make([]*http.Transport, len(clients))
	for i := range clients {
		transports[i] = p.transport(perTransport)
		clients[i] = p.client(&http.Client{Transport: transports[i]}, e.url)
	}
	cleanup = func() {
		for _, t := range transports {
			t.CloseIdleConnections()
		}
	}
	if err := e.connect(ctx, clients); err != nil {
		cleanup()
		return nil, nil, err
	}
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("bench/%d/lock", i)
	}
	return func(ctx context.Context, caller int) error {
		_, err := clients[caller/perTransport].Acquire(ctx, acquireRequest(names[caller]))
		return err
	}, cleanup, nil
}

func acquireRequest(name string) *v1.AcquireRequest {
	return &v1.AcquireRequest{Name: name, SessionId: 1, RequestId: 1, Wait: durationpb.New(time.Second)}
}

// connect establishes each client's connection by making one call, 64 clients at a time.
func (e *Echo) connect(ctx context.Context, clients []holdfastv1connect.LockServiceClient) error {
	const concurrency = 64
	var wg sync.WaitGroup
	errs := make(chan error, len(clients))
	for i := range concurrency {
		wg.Go(func() {
			for c := i; c < len(clients); c += concurrency {
				if _, err := clients[c].Acquire(ctx, acquireRequest("bench/connect")); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	if err := <-errs; err != nil {
		return fmt.Errorf("connect to echo server: %w (%s)", err, strings.TrimSpace(e.process.LogTail()))
	}
	return nil
}
