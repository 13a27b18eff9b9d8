package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/failover"
)

// maxImmediateRedirects is how many redirects of one call are followed without a delay.
const maxImmediateRedirects = 3

const refusedRedirectHint = "use that cluster's endpoints, or list its https hosts in --trusted-hosts or " + credentials.EnvTrustedHosts

// redirectState records where an rpcClient has been redirected (HF-11.30).
type redirectState struct {
	away         bool                             // rpcClient.nodes are not those of --endpoints
	fallback     []*nodeClient                    // those of --endpoints if away, and otherwise of the last home
	incarnations map[string]*failover.Incarnation // by cluster ID
	home         []string                         // endpoints of the last redirect that was followed
	hops         int                              // redirects followed so far
}

// redirectOf returns the home that a WRONG_CLUSTER error names, and nil for other errors.
func redirectOf(err error) *holdfastv1.NamespaceHome {
	if detail := errorDetail(err); detail.GetReason() == holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER {
		return detail.GetHome()
	}
	return nil
}

// followRedirect replaces the endpoints with those of home that the client may use (HF-11.32).
func (c *rpcClient) followRedirect(from *nodeClient, home *holdfastv1.NamespaceHome) error {
	c.moveToBack(from) // it may be out of date
	state, id := &c.redirects, home.GetClusterId()
	if state.incarnations == nil {
		state.incarnations = map[string]*failover.Incarnation{}
	}
	if state.incarnations[id] == nil || id == "" {
		state.incarnations[id] = &failover.Incarnation{}
	}
	incarnation := state.incarnations[id]
	incarnation.Pin(id)
	incarnation.Observe(&holdfastv1.ClusterRef{ClusterId: id, Epoch: home.GetEpoch()})

	var nodes []*nodeClient
	refusal := errors.New("its endpoints are unknown")
	for _, endpoint := range home.GetEndpoints() {
		if refusal = c.conn.redirects.Check(endpoint, hasTLS(from.url)); refusal == nil {
			nodes = append(nodes, c.newNode(endpoint, incarnation))
		}
	}
	switch {
	case len(nodes) > 0:
		if !state.away {
			state.away, state.fallback = true, c.nodes
		}
		first := state.hops / 2 % len(nodes) // if two clusters name each other, try another node each time
		c.nodes = slices.Concat(nodes[first:], nodes[:first])
		state.home = home.GetEndpoints()
		state.hops++
	case state.away: // --endpoints may lead to the same home under another address
		c.useFallback()
	default:
		return &exitError{code: exitFailed, reason: "REDIRECT_REFUSED", hint: refusedRedirectHint, message: fmt.Sprintf(
			"namespace %s is in cluster %s, but %v (REDIRECT_REFUSED)", home.GetNamespace(), home.GetCluster(), refusal)}
	}
	return nil
}

// addRedirectHint explains a failure to reach a cluster that --endpoints does not name.
func (a *app) addRedirectHint(err error) error {
	e := asExitError(err)
	if a.rpc == nil || a.rpc.redirects.home == nil || e.code != exitUnavailable || e.detail != nil {
		return err
	}
	hint := "the request was redirected to " + strings.Join(a.rpc.redirects.home, ", ")
	if e.hint == unreachableHint || e.hint == "" {
		e.hint = "check that cluster"
	}
	e.hint = hint + "; " + e.hint
	return e
}

// useFallback alternates between the last home and --endpoints, either of which may be down. It does
// nothing before the first redirect.
func (c *rpcClient) useFallback() {
	if state := &c.redirects; state.fallback != nil {
		c.nodes, state.fallback, state.away = state.fallback, c.nodes, !state.away
	}
}

// homeEndpoints returns the endpoints of the cluster that serves the namespace.
func (a *app) homeEndpoints(ctx context.Context) ([]string, error) {
	request := &holdfastv1.GetLockRequest{Name: "holdfast/home", Namespace: a.namespace, Stale: true}
	_, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.GetLockResponse, error) {
		return n.locks.GetLock(ctx, request)
	})
	if err != nil && errorDetail(err).GetReason() != holdfastv1.ErrorReason_ERROR_REASON_PERMISSION_DENIED {
		return nil, err
	}
	if !a.rpc.redirects.away {
		return a.rpc.conn.endpoints, nil
	}
	var endpoints []string
	for _, n := range a.rpc.nodes {
		endpoints = append(endpoints, n.url)
	}
	return endpoints, nil
}
