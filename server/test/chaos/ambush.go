package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// points is what is known of the failpoints in all rounds of a run.
type points struct {
	dir    string // where servers look for what is to happen to them
	times  int    // enough deaths at each; 0: never enough
	deaths map[string]int
	lures  map[string]int // which of them led there last
}

func newPoints(dir string, times int) *points {
	return &points{dir: dir, times: times, deaths: map[string]int{}, lures: map[string]int{}}
}

// ahead is by how many deaths a point may be ahead of another.
const ahead = 5

// wanted are the points at which nodes are to die next: those that are rarely reached must not be left behind.
func (p *points) wanted() (names []string) {
	least := p.least()
	for _, name := range failpoint.Names {
		if n := p.deaths[name]; n < least+ahead && (p.times == 0 || n < p.times) {
			names = append(names, name)
		}
	}
	return names
}

// least is how many nodes have died at the point where the fewest have.
func (p *points) least() int {
	least := p.deaths[failpoint.Names[0]]
	for _, name := range failpoint.Names {
		least = min(least, p.deaths[name])
	}
	return least
}

// ambush waits for nodes at some failpoints.
type ambush struct {
	*round
	points []string
}

// lures have nodes do what they seldom do under load alone, the cheapest first.
var lures = []func(*ambush) error{
	func(*ambush) error { return nil },
	func(a *ambush) error { a.transfer(a.chance.IntN(len(a.cluster.Nodes))); return nil },
	func(a *ambush) error { return a.again(a.victim(true)) },
	(*ambush).hush,
	func(a *ambush) error { return a.again(len(a.cluster.Nodes) - 1) }, // it has a snapshot to start from
	(*ambush).renew,
}

// killAtPoint has nodes kill themselves when they next get to a failpoint: half of the time all of them,
// else the first alone.
func killAtPoint(r *round) (func() error, error) {
	known := r.places.points
	a := &ambush{round: r, points: known.wanted()}
	if len(a.points) == 0 {
		return nil, nil
	}
	for i := range r.cluster.Nodes {
		if err := a.arm(i); err != nil {
			return nil, err
		}
	}
	first := known.lures[a.points[r.chance.IntN(len(a.points))]]
	for k := range lures {
		which := (first + k) % len(lures)
		if err := lures[which](a); err != nil {
			return nil, err
		}
		if within(time.Second, func() bool { return len(a.deaths()) > 0 }) {
			for _, name := range a.deaths() {
				known.lures[name] = which
			}
			break
		}
	}
	if r.chance.IntN(2) == 0 {
		a.disarm()
	}
	return func() error {
		a.disarm()
		for i, n := range a.cluster.Nodes {
			if _, err := os.Stat(a.trap(i) + failpoint.ReachedSuffix); err == nil {
				<-n.Exited() // it is about to
			}
		}
		for _, name := range a.deaths() {
			known.deaths[name]++
		}
		return wipe(known.dir)
	}, nil
}

// trap is where a process looks for what is to happen to it.
func (a *ambush) trap(i int) string {
	return filepath.Join(a.places.points.dir, fmt.Sprint(a.node(i).PID()))
}

func (a *ambush) arm(i int) error {
	return os.WriteFile(a.trap(i), []byte(strings.Join(a.points, "\n")), 0o600)
}

func (a *ambush) disarm() {
	for i := range a.cluster.Nodes {
		_ = os.Remove(a.trap(i))
	}
}

// deaths are the points at which nodes have died.
func (a *ambush) deaths() (names []string) {
	reached, _ := filepath.Glob(filepath.Join(a.places.points.dir, "*"+failpoint.ReachedSuffix))
	for _, path := range reached {
		if name, err := os.ReadFile(path); err == nil && slices.Contains(failpoint.Names, string(name)) {
			names = append(names, string(name))
		}
	}
	return names
}

// again starts a node again.
func (a *ambush) again(i int) error {
	a.node(i).Kill()
	if err := a.start(i); err != nil {
		return err
	}
	return a.arm(i)
}

// hush has the leader fall silent until the others look for a new one.
func (a *ambush) hush() error {
	n := a.node(a.victim(true))
	n.Pause()
	defer n.Resume()
	within(time.Second, func() bool { return len(a.deaths()) > 0 })
	return nil
}

// renew has a new node join, and one lead that must send it a snapshot. Who dies meanwhile is started
// again, or there might be no majority to join.
func (a *ambush) renew() error {
	last := len(a.cluster.Nodes) - 1
	i := a.chance.IntN(last)
	a.transfer(last)
	a.node(i).Kill()
	a.keepLog(i)
	replaced := make(chan error, 1)
	go func() { replaced <- a.replace(i) }()
	for {
		select {
		case err := <-replaced:
			return err
		case <-time.After(20 * time.Millisecond):
		}
		for j := range a.cluster.Nodes {
			if j == i {
				continue
			}
			if err := a.start(j); err != nil {
				return err
			}
		}
	}
}
