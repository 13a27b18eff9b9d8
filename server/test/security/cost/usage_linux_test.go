package cost

import (
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

// headerBytes is the size of the IPv4 and TCP headers of a segment, with the timestamp option.
const headerBytes = 52

// usage holds the counters of one node. Sizes are in bytes.
type usage struct {
	at                            time.Time
	cpuSeconds, peakRSS, diskUsed float64
	written                       float64            // passed to write(2), for both files and sockets
	syncs                         float64            // synchronous writes to the Raft log
	sockets                       map[string]traffic // by local and remote address
}

type traffic struct {
	payload float64 // sent, without headers
	peer    float64 // sent to another node
	client  float64 // sent to or received from a client
}

// trafficSince omits the connections that have been closed in the meantime.
func (u usage) trafficSince(before usage) (sum traffic) {
	for key, end := range u.sockets {
		sum.payload += end.payload - before.sockets[key].payload
		sum.peer += end.peer - before.sockets[key].peer
		sum.client += end.client - before.sockets[key].client
	}
	return sum
}

func sampleUsage(b *testing.B, cluster *devcluster.Cluster) []usage {
	sockets, err := exec.CommandContext(b.Context(), "ss", "--tcp", "--info", "--numeric", "--processes", "--oneline").Output()
	check(b, err)
	var nodes []usage
	for _, node := range cluster.Nodes {
		process, err := procfs.NewProc(node.PID())
		check(b, err)
		stat, err := process.Stat()
		check(b, err)
		status, err := process.NewStatus()
		check(b, err)
		writes, err := process.IO()
		check(b, err)
		u := usage{cpuSeconds: stat.CPUTime(), peakRSS: float64(status.VmHWM), written: float64(writes.WChar),
			at: time.Now(), syncs: logSyncs(b, cluster, node), sockets: map[string]traffic{}}

		// du prints the total even if it fails because the node has just deleted a file.
		size, _ := exec.CommandContext(b.Context(), "du", "--summarize", "--block-size=1", node.Dir).Output()
		_, err = fmt.Sscan(string(size), &u.diskUsed)
		check(b, err)

		for line := range strings.Lines(string(sockets)) {
			if strings.Contains(line, fmt.Sprintf("pid=%d,", node.PID())) {
				u.addSocket(strings.Fields(line), node.ClientURL)
			}
		}
		nodes = append(nodes, u)
	}
	return nodes
}

// addSocket adds the traffic in one line of output from ss, whose fourth field is the local address.
func (u *usage) addSocket(fields []string, clientURL string) {
	counters := map[string]float64{}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ":")
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			counters[name] = number
		}
	}
	t := traffic{payload: counters["bytes_sent"] - counters["bytes_retrans"]}
	sent := counters["bytes_sent"] + headerBytes*counters["segs_out"]
	if strings.HasSuffix(clientURL, fields[3]) {
		t.client = sent + counters["bytes_received"] + headerBytes*counters["segs_in"]
	} else {
		t.peer = sent
	}
	u.sockets[fields[3]+" "+fields[4]] = t
}

func logSyncs(b *testing.B, cluster *devcluster.Cluster, node *devcluster.Node) (count float64) {
	response, err := cluster.AdminClient().Get(node.AdminURL + "/metrics")
	check(b, err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	check(b, err)
	_, value, _ := strings.Cut(string(metrics), "\nholdfast_disk_write_duration_seconds_count ")
	_, err = fmt.Sscan(value, &count)
	check(b, err)
	return count
}
