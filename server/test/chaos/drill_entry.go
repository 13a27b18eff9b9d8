package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/conformance/check"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// fatalEntry matches the last two lines of a node that cannot apply an entry.
var fatalEntry = regexp.MustCompile(`(?m)^error: log entry (\d+) cannot be applied(.*)\nhint: .*: holdfast (cluster recover .*)$`)

// rehearseBadEntry has its own cluster, because the other runbooks use a binary without failpoints.
func (d *drill) rehearseBadEntry(ctx context.Context, r *round) error {
	r.config.Binary = d.FailpointBinary
	r.testbed.coverage = newFailpointCoverage(filepath.Join(r.testbed.dir, "failpoints"), 0)
	if err := r.startCluster(ctx, drillNodes); err != nil {
		return err
	}
	return d.rehearse(ctx, r, "bad entry", fault{name: "entry that stops all nodes", newEpoch: true, inject: commitBadEntry})
}

// commitBadEntry lets a tenant commit an entry on which every node panics. The repair runs the command in a
// node's fatal error, and revokes the token of the principal that it names.
func commitBadEntry(r *round) (func() error, error) {
	ctx := context.Background()
	created, err := holdfastv1connect.NewAuthServiceClient(rpcclient.New(r.http, r.node(0).ClientURL)).
		CreateToken(ctx, &v1.CreateTokenRequest{Name: tenantName})
	if err != nil {
		return nil, err
	}
	send := func() error {
		transport := &http.Transport{TLSClientConfig: r.cluster.Credentials.TLSConfig(), DisableKeepAlives: true}
		tenant := &http.Client{Transport: bearerTransport{transport, created.GetSecret()}, Timeout: recoveryTimeout}
		_, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(tenant, r.node(0).ClientURL)).
			Acquire(ctx, &v1.AcquireRequest{Name: "bad-entry", Owner: failpoint.PanicInTable})
		return err
	}
	if send() == nil {
		return nil, errors.New("the entry was applied, so the server was built without failpoints")
	}
	// The last node may never learn that the entry is committed. The survivor must keep its log; see logArgs.
	survivor := -1
	if !waitFor(recoveryTimeout, func() bool {
		survivor = slices.IndexFunc([]int{0, 1}, func(i int) bool { return r.node(i).PID() == 0 })
		return survivor >= 0
	}) {
		return nil, fmt.Errorf("the nodes did not stop: %s", r.describeNodes())
	}
	log, err := os.ReadFile(r.node(survivor).LogFile)
	fatal := fatalEntry.FindStringSubmatch(string(log))
	if fatal == nil || !strings.Contains(fatal[2], `acquire by "token:`+tenantName+`" in namespace "default"`) {
		return nil, errors.Join(fmt.Errorf("the fatal error lacks the sender or the recovery command:\n%s", r.node(survivor).LogTail()), err)
	}
	index, _ := strconv.ParseUint(fatal[1], 10, 64) // the pattern matches only digits
	old, failed := r.epoch(), now()
	err = r.endEpoch()
	old.log = slices.DeleteFunc(old.log, func(e check.Entry) bool { return e.Index >= index }) // no node has applied them
	for i, n := range r.cluster.Nodes {
		if i != survivor {
			err = errors.Join(err, wipe(n.Dir))
		}
	}
	return r.recoveryBy(func() error {
		if err := r.rebuild(survivor, source{epoch: old}, strings.Fields(fatal[3])...); err != nil {
			return err
		}
		if err := errors.Join(r.awaitHealthy(), r.cli(nil, "auth", "token", "revoke", created.GetToken().GetId())); err != nil {
			return err
		}
		if err := send(); connect.CodeOf(err) != connect.CodeUnauthenticated {
			return errors.Join(errors.New("the tenant could send its request again"), err)
		}
		return r.checkRecoveryPoint(r.epoch().source, failed, failed)
	}), err
}
