package baseline

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// Raft is a three-process hashicorp/raft cluster with a no-op state machine.
type Raft struct {
	nodes []*raftNode
}

type raftNode struct {
	process   *proc.Process
	url       string // base URL of the Connect service
	responses chan controlResponse
}

const leaderTimeout = 20 * time.Second

// StartRaft starts a cluster with its data in dir and waits for a leader. self is the bench
// executable.
func StartRaft(ctx context.Context, g *proc.Group, self, dir string, log LogStore) (*Raft, error) {
	first, err := proc.FreePorts(2 * 3)
	if err != nil {
		return nil, err
	}
	var members []string
	for i := range 3 {
		members = append(members, proc.Address(first+i))
	}
	r := &Raft{}
	for i, m := range members {
		name, listenAddress := fmt.Sprintf("raft%d", i+1), proc.Address(first+3+i)
		p, err := g.Start(proc.Command{
			Name: name, Path: self, Pipes: true, LogFile: filepath.Join(dir, name+".log"),
			Args: []string{"child", "raft", "--dir", filepath.Join(dir, name), "--id", m, "--members", strings.Join(members, ","),
				"--listen", listenAddress, "--log", string(log)},
		})
		if err != nil {
			return nil, err
		}
		n := &raftNode{process: p, url: "http://" + listenAddress, responses: make(chan controlResponse, 1)}
		go n.read()
		r.nodes = append(r.nodes, n)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, leaderTimeout, errors.New("timed out waiting for a baseline Raft leader"))
	defer cancel()
	for {
		if _, err := r.leader(ctx); !errors.Is(err, errNoLeader) {
			return r, err
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Stop terminates all nodes.
func (r *Raft) Stop() {
	for _, n := range r.nodes {
		n.process.Stop(time.Second)
	}
}

func (n *raftNode) read() {
	defer close(n.responses)
	for lines := bufio.NewScanner(n.process.Stdout); lines.Scan(); {
		var response controlResponse
		if json.Unmarshal(lines.Bytes(), &response) != nil {
			return
		}
		n.responses <- response
	}
}

var errNoLeader = errors.New("no leader")

// Measure times serial commits of the given size inside the leader process, without client RPCs.
func (r *Raft) Measure(ctx context.Context, bytes int, duration time.Duration) (Rate, error) {
	leader, err := r.leader(ctx)
	if err != nil {
		return Rate{}, err
	}
	response, err := leader.call(ctx, controlRequest{Bytes: bytes, Seconds: duration.Seconds()})
	if err == nil && !response.Leader {
		err = errNoLeader
	}
	return response.Rate, err
}

func (r *Raft) leader(ctx context.Context) (*raftNode, error) {
	for _, n := range r.nodes {
		response, err := n.call(ctx, controlRequest{})
		if err != nil {
			return nil, err
		}
		if response.Leader {
			return n, nil
		}
	}
	return nil, errNoLeader
}

func (n *raftNode) call(ctx context.Context, req controlRequest) (controlResponse, error) {
	if err := json.NewEncoder(n.process.Stdin).Encode(req); err != nil {
		return controlResponse{}, err
	}
	select {
	case response, ok := <-n.responses:
		switch {
		case !ok:
			return response, errors.New(n.process.ExitSummary())
		case response.Error != "":
			return response, errors.New(response.Error)
		}
		return response, nil
	case <-ctx.Done():
		return controlResponse{}, context.Cause(ctx)
	}
}
