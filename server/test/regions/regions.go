// Package regions runs a secured primary cluster and its standbys as local processes, with a delay
// between the two groups. Every node advertises the address of a proxy, which sends connections from the
// other group over a Link. Client traffic is not delayed. New requires Linux.
package regions

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// Config describes the two regions.
type Config struct {
	Binary, Dir      string
	Voters, Standbys int // 1, 3 or 5 each
	RoundTrip        time.Duration
	// NodeArgs returns extra arguments for a node, which is named n1, n2, ... or dr1, dr2, ... It may be nil.
	NodeArgs func(name string) []string
}

// Regions is a primary cluster and its standbys, which share their credentials. Restart nodes
// individually, because Cluster.Start expects voters.
type Regions struct {
	Primary, Standby *devcluster.Cluster
	// Link carries all peer traffic between the regions.
	Link *Link

	config  Config
	proxies map[*devcluster.Node]*Proxy
}

// New prepares the nodes without starting them. The caller must call Close.
func New(config Config) (*Regions, error) {
	if err := checkDialerLookup(); err != nil {
		return nil, fmt.Errorf("two regions can be simulated only on Linux with sock_diag: %w", err)
	}
	r := &Regions{config: config, Link: &Link{RoundTrip: config.RoundTrip}, proxies: map[*devcluster.Node]*Proxy{}}
	primaryDir, standbyDir := filepath.Join(config.Dir, "primary"), filepath.Join(config.Dir, "standby")
	var err error
	if r.Primary, err = r.newRegion(primaryDir, "n", config.Voters); err != nil {
		return nil, err
	}
	if err = shareCredentials(r.Primary.Credentials, standbyDir); err == nil {
		r.Standby, err = r.newRegion(standbyDir, "dr", config.Standbys, "--standby")
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	for _, n := range r.Standby.Nodes {
		n.JoinAt(r.PeerAddr(r.Primary.Nodes[0]))
	}
	return r, nil
}

// checkDialerLookup returns an error unless DialedBy works on this machine.
func checkDialerLookup() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	dialed, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	defer dialed.Close()
	accepted, err := listener.Accept()
	if err != nil {
		return err
	}
	defer accepted.Close()
	if own, err := DialedBy(accepted, os.Getpid()); !own {
		return errors.Join(errors.New("cannot find the process that owns a socket"), err)
	}
	return nil
}

func shareCredentials(from *devcluster.Credentials, dir string) error {
	return errors.Join(
		os.MkdirAll(dir, 0o700),
		os.Symlink(from.CADir, filepath.Join(dir, filepath.Base(from.CADir))),
		os.Symlink(from.AdminTokenFile, filepath.Join(dir, filepath.Base(from.AdminTokenFile))))
}

func (r *Regions) newRegion(dir, prefix string, nodes int, args ...string) (*devcluster.Cluster, error) {
	proxies := make([]*Proxy, nodes)
	for i := range proxies {
		var err error
		if proxies[i], err = NewProxy(); err != nil {
			return nil, err
		}
	}
	cluster, err := devcluster.New(devcluster.Config{
		Binary: r.config.Binary, Dir: dir, Nodes: nodes, Secure: true, ServerArgs: args,
		NodeArgs: func(i int) (args []string) {
			name := fmt.Sprint(prefix, i+1)
			if r.config.NodeArgs != nil {
				args = r.config.NodeArgs(name)
			}
			return slices.Concat(args, []string{"--name", name, "--peer-advertise", proxies[i].Addr()})
		},
	})
	if err != nil {
		return nil, err
	}
	local := &Link{}
	for i, n := range cluster.Nodes {
		n.Name, r.proxies[n] = fmt.Sprint(prefix, i+1), proxies[i]
		proxies[i].Forward(n.PeerAddr, func(accepted net.Conn) *Link {
			var pids []int
			for _, neighbor := range cluster.Nodes {
				pids = append(pids, neighbor.PID())
			}
			if near, _ := DialedBy(accepted, pids...); near { // fails if the dialer has given up
				return local
			}
			return r.Link
		})
	}
	return cluster, nil
}

// PeerAddr returns the address that a node advertises.
func (r *Regions) PeerAddr(n *devcluster.Node) string { return r.proxies[n].Addr() }

// StartStandbys starts the standbys and waits until they have caught up with the running primary.
func (r *Regions) StartStandbys(ctx context.Context) error {
	for _, n := range r.Standby.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for _, n := range r.Standby.Nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Endpoints returns the client URLs of the primary and then of the standbys.
func (r *Regions) Endpoints() []string {
	return slices.Concat(r.Primary.Endpoints(), r.Standby.Endpoints())
}

// Command returns a CLI command that has all endpoints and the admin token in its environment.
func (r *Regions) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, r.config.Binary, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(r.Endpoints(), ","),
		"HOLDFAST_CACERT="+r.Primary.Credentials.CAFile, "HOLDFAST_AUTH_TOKEN_FILE="+r.Primary.Credentials.AdminTokenFile)
	return cmd
}

// Close kills all nodes and closes the proxies.
func (r *Regions) Close() {
	for n, proxy := range r.proxies {
		n.Kill()
		proxy.Close()
	}
}
