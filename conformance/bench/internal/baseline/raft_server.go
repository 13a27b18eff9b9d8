package baseline

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// controlRequest asks a node to time serial commits. Requests and responses are JSON lines on the
// child's stdin and stdout.
type controlRequest struct {
	Bytes   int     `json:"bytes"`
	Seconds float64 `json:"seconds"` // 0 only queries leadership
}

type controlResponse struct {
	Leader bool   `json:"leader"`
	Rate   Rate   `json:"rate"`
	Error  string `json:"error,omitempty"`
}

// ServeRaft runs one baseline node and handles control requests until in reaches EOF.
func ServeRaft(args []string, in io.Reader, out io.Writer) error {
	flags := flag.NewFlagSet("raft", flag.ContinueOnError)
	dir := flags.String("dir", "", "data directory")
	id := flags.String("id", "", "Raft address of this node")
	members := flags.String("members", "", "comma-separated Raft addresses of all nodes")
	listenAddress := flags.String("listen", "", "listen address for client RPCs")
	log := flags.String("log", string(BoltDB), "log store: boltdb or wal")
	if err := flags.Parse(args); err != nil {
		return err
	}
	node, err := openRaft(*dir, *id, strings.Split(*members, ","), LogStore(*log))
	if err != nil {
		return err
	}
	server := &http.Server{Addr: *listenAddress, Handler: newService(node).handler(), Protocols: protocols(),
		ReadHeaderTimeout: 10 * time.Second}
	errs := make(chan error, 1)
	go func() { errs <- server.ListenAndServe() }()
	defer func() { _ = server.Close() }()
	encoder := json.NewEncoder(out)
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var req controlRequest
		if err := json.Unmarshal(lines.Bytes(), &req); err != nil {
			return err
		}
		if err := encoder.Encode(measureCommits(node, req)); err != nil {
			return err
		}
	}
	select {
	case err := <-errs:
		return err
	default:
		return node.Shutdown().Error()
	}
}

func openLog(dir string, log LogStore) (raft.LogStore, raft.StableStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	if log == WAL {
		w, err := openWAL(dir)
		return w, w, err
	}
	store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, "raft.db"), BoltOptions: boltOptions()})
	if err != nil {
		return nil, nil, err
	}
	cached, err := raft.NewLogCache(logCacheEntries, store)
	return cached, store, err
}

func openRaft(dir, id string, members []string, log LogStore) (*raft.Raft, error) {
	logs, stable, err := openLog(dir, log)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStore(dir, 1, io.Discard)
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransportWithConfig(id, nil, &raft.NetworkTransportConfig{
		MaxPool: transportPool, Timeout: transportTimeout, MaxRPCsInFlight: maxRPCsInFlight,
		Logger: raftConfig(id).Logger,
	})
	if err != nil {
		return nil, err
	}
	var membership raft.Configuration
	for _, m := range members {
		membership.Servers = append(membership.Servers, raft.Server{ID: raft.ServerID(m), Address: raft.ServerAddress(m)})
	}
	config := raftConfig(id)
	if err := raft.BootstrapCluster(config, logs, stable, snapshots, transport, membership); err != nil {
		return nil, err
	}
	return raft.NewRaft(config, noopFSM{}, logs, stable, snapshots, transport)
}

// measureCommits commits one entry at a time for the requested duration, if node is the leader.
func measureCommits(node *raft.Raft, req controlRequest) controlResponse {
	if node.State() != raft.Leader {
		return controlResponse{}
	}
	var latencies []time.Duration
	data := make([]byte, req.Bytes)
	for end := time.Now().Add(time.Duration(req.Seconds * float64(time.Second))); time.Now().Before(end); {
		start := time.Now()
		if err := node.Apply(data, 10*time.Second).Error(); err != nil {
			return controlResponse{Leader: true, Error: err.Error()}
		}
		latencies = append(latencies, time.Since(start))
	}
	return controlResponse{Leader: true, Rate: newRate(latencies)}
}

// noopFSM is a Raft state machine that discards all entries.
type noopFSM struct{}

func (noopFSM) Apply(*raft.Log) any { return nil }

func (noopFSM) Snapshot() (raft.FSMSnapshot, error) {
	return nil, errors.New("snapshots are not supported")
}

func (noopFSM) Restore(r io.ReadCloser) error {
	return errors.Join(errors.New("snapshots are not supported"), r.Close())
}
