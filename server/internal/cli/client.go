package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"connectrpc.com/connect"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/sdk-go/dial"
)

// retryPause is how long the commands wait when every endpoint has failed, before they go round
// again. A fail-over takes about a second, so that a few rounds get over it.
const retryPause = 200 * time.Millisecond

// patienceAlone is how long that goes on without a word.
const patienceAlone = 2 * time.Second

// node is the four services at one endpoint.
type node struct {
	url      string
	term     atomic.Uint64 // from its last response to AwaitLeader
	locks    holdfastv1connect.LockServiceClient
	sessions holdfastv1connect.SessionServiceClient
	cluster  holdfastv1connect.ClusterServiceClient
	admin    holdfastv1connect.AdminServiceClient
}

// service calls whichever endpoint answers. It is made for one command line: no breaker, no
// batching, no session of its own; `lock` and `bench` use the SDK, which has all that.
type service struct {
	nodes []*node
	http  *http.Client
	words io.Writer // where to say that nobody answers yet
}

// destination is whom the commands call, and how.
type destination struct {
	endpoints []string // base URLs
	tls       *tls.Config
}

// destination checks the flags that say it.
func (a *app) destination() (to destination, err error) {
	if to.endpoints, err = baseURLs(a.endpoints); err == nil {
		to.tls, err = a.tls.config(to.endpoints)
	}
	return to, err
}

// dialTimeout is shorter than that of the SDKs: only a dial that has failed lets a call go elsewhere that must not be repeated.
const dialTimeout = 2 * time.Second

// connectTo checks the endpoints and makes a service of them, once: it learns whom to ask first.
func (a *app) connectTo() (*service, error) {
	if a.service != nil {
		return a.service, nil
	}
	to, err := a.destination()
	if err != nil {
		return nil, err
	}
	s := &service{words: a.stderr, http: &http.Client{Transport: &http.Transport{
		Proxy:               dial.Proxy,
		DialContext:         dial.Within(dialTimeout),
		TLSClientConfig:     to.tls,
		MaxIdleConnsPerHost: 4,
	}}}
	for _, e := range to.endpoints {
		s.nodes = append(s.nodes, newNode(s.http, e))
	}
	a.service = s
	return s, nil
}

func newNode(client *http.Client, endpoint string) *node {
	endpoint = strings.TrimRight(endpoint, "/")
	return &node{
		url:      endpoint,
		locks:    holdfastv1connect.NewLockServiceClient(client, endpoint),
		sessions: holdfastv1connect.NewSessionServiceClient(client, endpoint),
		cluster:  holdfastv1connect.NewClusterServiceClient(client, endpoint),
		admin:    holdfastv1connect.NewAdminServiceClient(client, endpoint),
	}
}

// baseURLs checks endpoints. As with the SDKs, host:port will do.
func baseURLs(endpoints []string) ([]string, error) {
	if len(endpoints) == 0 {
		return nil, usageError("for example --endpoints "+defaultEndpoint, "no endpoints")
	}
	urls := make([]string, len(endpoints))
	for i, e := range endpoints {
		urls[i] = e
		if !strings.Contains(e, "://") {
			urls[i] = "http://" + e
		}
		u, err := url.Parse(urls[i])
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, usageError("endpoints are base URLs, for example "+defaultEndpoint,
				"endpoint %q is not a URL", e)
		}
	}
	return urls, nil
}

func (s *service) close() { s.http.CloseIdleConnections() }

// call tries a call at one endpoint after the other until one answers, going round for as long as
// the --timeout lasts. Only failures that say that nothing was done, or calls that may be
// repeated, are tried again.
func call[Res any](ctx context.Context, s *service, timeout time.Duration, repeatable bool,
	do func(context.Context, *node) (Res, error),
) (Res, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return callUntilDone(ctx, s, repeatable, do)
}

// callUntilDone is call without a time limit of its own, for calls that wait at the server.
func callUntilDone[Res any](ctx context.Context, s *service, repeatable bool,
	do func(context.Context, *node) (Res, error),
) (Res, error) {
	var zero Res
	var last error
	began, told := time.Now(), false
	for {
		for _, n := range slices.Clone(s.nodes) {
			if !repeatable && len(s.nodes) > 1 && s.isSilent(ctx, n) { // afterwards nobody could tell what it has done
				last = cmp.Or(last, n.silence())
				continue
			}
			var res Res
			err := s.attend(ctx, n, func(ctx context.Context) (err error) {
				res, err = do(ctx, n)
				return err
			})
			if err == nil {
				return res, nil
			}
			if ctx.Err() != nil {
				return zero, ctxError(ctx, last, err)
			}
			if !mayRetry(err, repeatable) {
				return zero, err
			}
			if saysMore(err, last) {
				last = err
			}
			s.follow(n, err)
		}
		if !told && time.Since(began) > patienceAlone {
			told = true
			fmt.Fprintf(s.words, "no answer yet, trying on: %s\n", printable(asExitError(last).message))
		}
		select {
		case <-ctx.Done():
			return zero, ctxError(ctx, last, ctx.Err())
		case <-time.After(retryPause):
		}
	}
}

// ending is for a call that ends a grant or a session. If that is gone after a try whose fate is not known, the call has succeeded, as
// in the SDKs.
func ending[Res any](do func(context.Context, *node) (*Res, error)) func(context.Context, *node) (*Res, error) {
	unsure := false
	return func(ctx context.Context, n *node) (*Res, error) {
		res, err := do(ctx, n)
		reason := errorDetail(err).GetReason()
		if unsure && (reason == holdfastv1.ErrorReason_ERROR_REASON_NOT_HOLDER || reason == holdfastv1.ErrorReason_ERROR_REASON_SESSION_EXPIRED) {
			return new(Res), nil
		}
		unsure = unsure || err != nil && !mayRetry(err, false)
		return res, err
	}
}

// saysMore tells whether a failure is to be reported rather than the last one. A node that answers knows
// more than a broken connection. What may have been done stays so, whatever later tries came to.
func saysMore(err, last error) bool {
	if errorDetail(last).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN {
		return false
	}
	return errorDetail(err) != nil || errorDetail(last) == nil
}

// ctxError prefers the failure that was seen before the time ran out: it says more.
func ctxError(ctx context.Context, last, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return context.Canceled
	}
	if last != nil {
		return last
	}
	return err
}

// mayRetry says whether to try elsewhere. A refused connection and the reasons that promise that
// nothing was done are always safe; an unknown outcome only for calls that may be repeated.
func mayRetry(err error, repeatable bool) bool {
	if detail := errorDetail(err); detail != nil {
		switch detail.GetReason() {
		case holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER,
			holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM,
			holdfastv1.ErrorReason_ERROR_REASON_RATE_LIMITED,
			holdfastv1.ErrorReason_ERROR_REASON_SHUTTING_DOWN:
			return true
		case holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN:
			return repeatable
		default:
			return false
		}
	}
	if errors.Is(err, syscall.ECONNREFUSED) || isDialError(err) {
		return true
	}
	return repeatable && (connect.CodeOf(err) == connect.CodeUnavailable || hasBroken(err))
}

// hasBroken tells a connection that broke in the middle of a call, whatever code that was given.
func hasBroken(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func isDialError(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// follow puts the leader that an answer named at the head of the endpoints, unless that gives up TLS (HF-11.11).
func (s *service) follow(from *node, err error) {
	leader := errorDetail(err).GetLeader()
	if leader == "" || hasTLS(from.url) && !hasTLS(leader) {
		return
	}
	for i, n := range s.nodes {
		if n.url == leader {
			s.nodes = slices.Insert(slices.Delete(s.nodes, i, i+1), 0, n)
			return
		}
	}
	s.nodes = slices.Insert(s.nodes, 0, newNode(s.http, leader))
}

// nonce makes a name for a request that no other request has.
func nonce() string { return rand.Text() }

// requestID makes a request id for a grant that was acquired without a session: nobody else
// numbers requests there, so a random id protects a repeated call from counting twice.
func requestID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])>>2 | 1<<32
}

// untilInterrupted ends a context at the first Ctrl-C or TERM; a second one ends the process.
func untilInterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// processMetadata is what others see of this program's sessions and requests.
func processMetadata(what string) string { return metadataOf(what, os.Getpid()) }

func metadataOf(what string, pid int) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return strings.Join([]string{"holdfast " + what, host, "pid " + itoa(pid)}, ", ")
}
