package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// newRound returns a round that has no processes yet. The caller must call stop.
func newRound(config Config, tb *testbed, seed uint64) *round {
	return &round{config: config, testbed: tb, rng: rand.New(rand.NewPCG(seed, 1)),
		effects: map[string]int{}, corrupted: map[int]bool{}, archive: logArchive{},
		epochs: []*epoch{{to: check.Never, firstIndex: 1}}, grace: ttl,
		clientEnv: []string{tokenEnv + "=", caFileEnv + "="}}
}

func (r *round) nodeArgs(nodes, i int) (args []string) {
	if !r.skipHistory {
		args = logArgs(nodes, i)
	}
	if r.archiving {
		args = append(args, "--backup-url", r.backupStore())
	}
	return args
}

// startCluster starts the nodes and the register server.
func (r *round) startCluster(ctx context.Context, nodes int) error {
	tb := r.testbed
	setup := devcluster.Config{Binary: r.config.Binary, Dir: tb.dir, Nodes: nodes, ClientPort: firstPort,
		NodeArgs: func(i int) []string { return r.nodeArgs(nodes, i) }}
	if err := errors.Join(os.MkdirAll(r.backupStore(), 0o700), os.MkdirAll(tb.clockDir(), 0o700)); err != nil {
		return err
	}
	setup.Env = append(os.Environ(), clockshift.DirEnv+"="+tb.clockDir())
	if tb.coverage != nil {
		if err := os.MkdirAll(tb.coverage.dir, 0o700); err != nil {
			return err
		}
		setup.Env = append(setup.Env, failpoint.DirEnv+"="+tb.coverage.dir)
	}
	harnessIP := "127.0.0.1"
	if tb.supports(capNetwork) {
		harnessIP = tb.bridgeIP()
		for i := range nodes {
			setup.Hosts = append(setup.Hosts, tb.nodeIP(i))
		}
		setup.Prefix = tb.execPrefix
	} else {
		port, err := devcluster.FreePorts(nodes)
		if err != nil {
			return err
		}
		setup.ClientPort = port
	}
	if tb.supports(capDisks) {
		for i := range nodes {
			if err := tb.makeDisk(i); err != nil {
				return err
			}
		}
	}
	err := r.setUpSecurity(&setup)
	if err != nil {
		return err
	}
	if r.cluster, err = devcluster.New(setup); err != nil {
		return err
	}
	r.endpoints = r.cluster.Endpoints()
	return r.startNodes(ctx, harnessIP)
}

func (r *round) startNodes(ctx context.Context, harnessIP string) (err error) {
	r.http = r.cluster.AdminClient()
	r.http.Timeout = 2 * time.Second
	start, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := r.cluster.Start(start); err != nil {
		return err
	}
	if err := r.authorizeClients(start); err != nil {
		return err
	}
	if r.registers, err = newRegisters(harnessIP + ":0"); err != nil {
		return err
	}
	for _, n := range r.cluster.Nodes {
		r.baseline = append(r.baseline, r.usageOf(n))
	}
	return nil
}

func (r *round) startClients() error {
	for i := range numClients {
		if err := r.startClient(fmt.Sprintf("c%d", i+1)); err != nil {
			return err
		}
	}
	return nil
}
