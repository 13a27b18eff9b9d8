package overload

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var (
	binary  string
	clients = flag.Int("clients", min(clientsPerCore*runtime.GOMAXPROCS(0), maxClients), "size of the crowd")
)

const (
	// The crowd shares the machine with the nodes. With more clients per core, it lacks the CPU time to send its renewals.
	clientsPerCore = 2000
	maxClients     = 10_000

	bystanders = 50
	// ttl is the default. A session that is going to be lost because of an event is lost within this time.
	ttl = 30 * time.Second
	// settleTimeout bounds the wait for something that must happen eventually.
	settleTimeout = 10 * time.Minute
)

func TestMain(m *testing.M) {
	if config := os.Getenv(crowdVariable); config != "" {
		if err := runCrowd(config); err != nil {
			panic(err)
		}
		return
	}
	flag.Parse()
	fmt.Printf("The crowd has %d clients on %d cores. The default is %d per core, up to %d; CLIENTS overrides it.\n",
		*clients, runtime.GOMAXPROCS(0), clientsPerCore, maxClients)
	testbinary.Main(m, &binary)
}

// The crowd starts at once, holds locks, and has to reconnect twice. Then all its sessions expire.
func TestCrowdThatHoldsLocks(t *testing.T) {
	c := startCluster(t)
	crowd := c.newCrowd(hold, "crowd", *clients)
	c.await("cold start", func() bool { return crowd.counts().Served == int64(*clients) })
	c.observe("after the cold start", crowd, 0)

	leader := c.leader()
	leader.Kill()
	check(t, leader.Start())
	c.observe("after a leader kill", crowd, 1)

	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		check(t, n.Start())
	}
	c.observe("after a restart of all nodes", crowd, 1)

	crowd.kill()
	c.await("mass expiry", func() bool { return c.status().GetSessions() == bystanders })
	c.observe("after the mass expiry", crowd, 0)
}

func TestCrowdThatNeverPauses(t *testing.T) {
	c := startCluster(t)
	crowd := c.newCrowd(cycle, "crowd", *clients)
	c.await("cold start", func() bool { return crowd.counts().Served == int64(*clients) })
	c.observe("under load", crowd, 0)

	leader := c.leader()
	leader.Kill()
	check(t, leader.Start())
	c.observe("after a leader kill", crowd, 1)
}

func TestCrowdOnOneLock(t *testing.T) {
	c := startCluster(t)
	crowd := c.newCrowd(contend, "crowd", *clients/2)
	c.await("a turn for every client", func() bool { return crowd.counts().Served == int64(*clients/2) })
	c.observe("under load", crowd, 0)
}

// cluster is three secured nodes with bystanders.
type cluster struct {
	*devcluster.Cluster
	t          *testing.T
	bystanders *crowd
	term       uint64 // at the end of the last observation
}

func startCluster(t *testing.T) *cluster {
	nodes, err := devcluster.New(devcluster.Config{Binary: binary, Dir: t.TempDir(), Nodes: 3, Secure: true})
	check(t, err)
	check(t, nodes.Start(t.Context()))
	c := &cluster{Cluster: nodes, t: t}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Kill()
			if t.Failed() {
				t.Logf("%s:\n%s", n.Name, n.LogTail())
			}
		}
	})
	c.bystanders = c.newCrowd(hold, "bystander", bystanders)
	c.await("start of the bystanders", func() bool { return c.bystanders.counts().Served == bystanders })
	c.term = c.status().GetCluster().GetTerm()
	return c
}

func (c *cluster) newCrowd(b behavior, prefix string, n int) *crowd {
	crowd := &crowd{t: c.t}
	c.t.Cleanup(crowd.kill)
	crowd.add(crowdConfig{Endpoints: c.Endpoints(), Behavior: b, Prefix: prefix, Clients: n},
		[]string{"HOLDFAST_CACERT=" + c.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN=" + c.Credentials.AdminToken})
	return crowd
}

// observe waits until any harm has had time to show. faults is the number of elections that the test has
// caused. Each may take a second term, because votes can be split.
func (c *cluster) observe(when string, crowd *crowd, faults uint64) {
	c.t.Helper()
	before := crowd.counts()
	time.Sleep(ttl + time.Second)
	after, term := crowd.counts(), c.status().GetCluster().GetTerm()
	c.t.Logf("%s: %.0f ops/s, %d failed calls, term %d", when,
		float64(after.Operations-before.Operations)/(ttl+time.Second).Seconds(), after.Failures-before.Failures, term)
	if lost := c.bystanders.counts().LostSessions; lost > 0 || after.LostSessions > 0 {
		c.t.Fatalf("%s: %d bystanders and %d other clients have lost their sessions", when, lost, after.LostSessions)
	}
	if term > c.term+2*faults {
		c.t.Fatalf("%s: the term has risen from %d to %d", when, c.term, term)
	}
	c.term = term
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	start := time.Now()
	for !done() {
		if time.Since(start) > settleTimeout {
			c.t.Fatalf("%s: not complete after %v", what, settleTimeout)
		}
		time.Sleep(500 * time.Millisecond)
	}
	c.t.Logf("%s took %v", what, time.Since(start).Round(100*time.Millisecond))
}

// status fails the test unless an operator gets a response within the CLI's default timeout.
func (c *cluster) status() *v1.GetStatusResponse {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	client := holdfastv1connect.NewClusterServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[0].ClientURL, connecthttp.WithProtoJSON()))
	resp, err := client.GetStatus(ctx, &v1.GetStatusRequest{})
	check(c.t, err)
	return resp
}

func (c *cluster) leader() *devcluster.Node {
	url := c.status().GetCluster().GetLeader() // empty if the first node is the leader
	return c.Nodes[max(slices.Index(c.Endpoints(), url), 0)]
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
