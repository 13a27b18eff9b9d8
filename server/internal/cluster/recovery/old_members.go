package recovery

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const probeTimeout = 2 * time.Second

// OldMember is a member of the configuration that a recovery replaces.
type OldMember struct {
	NodeID    string `json:"nodeId"`
	Role      string `json:"role"`
	Address   string `json:"peerAddress"`
	Listening bool   `json:"listening"`
}

// ProbeOldMembers checks which peer ports accept connections, which needs no credentials.
func ProbeOldMembers(ctx context.Context, state *raftnode.StoredState) []OldMember {
	members := make([]OldMember, len(state.Members))
	var wg sync.WaitGroup
	for i, description := range state.Members {
		m := &members[i]
		_, _ = fmt.Sscan(description, &m.NodeID, &m.Role, &m.Address)
		if strings.HasSuffix(m.Address, ":0") { // a recovered node has no address until it starts
			m.Address = ""
			continue
		}
		wg.Go(func() {
			if conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", m.Address); err == nil {
				m.Listening = true
				_ = conn.Close()
			}
		})
	}
	wg.Wait()
	return members
}

// CheckClusterLost returns an *Error if a node recovered from dir might supersede a working cluster (HF-23.7).
func CheckClusterLost(dir string, members []OldMember) error {
	if evidence, err := os.ReadFile(filepath.Join(dir, datadir.SupersededMarker)); err == nil {
		return &Error{
			Problem: fmt.Sprintf("the cluster has already been recovered: %s", quoteUnprintable(strings.TrimSpace(string(evidence)))),
			Advice:  "join the recovered cluster with an empty data directory, or use --force if that cluster is lost too",
		}
	}
	var voters, listening int
	var running []string
	for _, m := range members {
		if m.Listening && datadir.KindOf(m.NodeID) == datadir.Regular {
			running = append(running, m.Address)
		}
		if m.Role != "voter" {
			continue
		}
		voters++
		if m.Listening {
			listening++
		}
	}
	if 2*listening > voters {
		return &Error{
			Problem: fmt.Sprintf("the cluster may still have a quorum: %d of %d voters accept connections", listening, voters),
			Advice:  "check holdfast cluster status; if those nodes have lost their data, stop them or use --force",
		}
	}
	if len(running) > 0 { // a recovered node is a quorum by itself
		return &Error{
			Problem: fmt.Sprintf("the cluster may already have been recovered, or have fewer voters: a node is listening at %s", strings.Join(running, " and ")),
			Advice: "check holdfast cluster status there; if it is healthy, join it with an empty data directory; " +
				"otherwise stop every old node first, or use --force",
		}
	}
	return nil
}

// quoteUnprintable keeps the content of a file from injecting terminal escapes into a message.
func quoteUnprintable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}
