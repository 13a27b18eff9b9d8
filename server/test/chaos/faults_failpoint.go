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

// failpointCoverage counts the crashes at each failpoint across all rounds of a run.
type failpointCoverage struct {
	dir         string // directory in which servers look for their control file
	target      int    // crashes required per failpoint; 0 means unlimited
	crashes     map[string]int
	lastTrigger map[string]int // index of the trigger that last reached each failpoint
}

func newFailpointCoverage(dir string, times int) *failpointCoverage {
	return &failpointCoverage{dir: dir, target: times, crashes: map[string]int{}, lastTrigger: map[string]int{}}
}

// maxCrashLead is how many more crashes a failpoint may have than the least covered one.
const maxCrashLead = 5

// pending returns the failpoints to arm next. It omits those that are maxCrashLead ahead, which
// would otherwise always crash the node before it reaches a rare failpoint.
func (c *failpointCoverage) pending() (names []string) {
	minCrashes := c.minCrashes()
	for _, name := range failpoint.Names {
		if n := c.crashes[name]; n < minCrashes+maxCrashLead && (c.target == 0 || n < c.target) {
			names = append(names, name)
		}
	}
	return names
}

// minCrashes returns the crash count of the least covered failpoint.
func (c *failpointCoverage) minCrashes() int {
	minCrashes := c.crashes[failpoint.Names[0]]
	for _, name := range failpoint.Names {
		minCrashes = min(minCrashes, c.crashes[name])
	}
	return minCrashes
}

// failpointInjector arms a set of failpoints for one injection of kill-at-failpoint.
type failpointInjector struct {
	*round
	armed []string
}

// triggers drive nodes into code paths that client load rarely reaches, cheapest first.
var triggers = []func(*failpointInjector) error{
	func(*failpointInjector) error { return nil },
	func(inj *failpointInjector) error { inj.transfer(inj.rng.IntN(len(inj.cluster.Nodes))); return nil },
	func(inj *failpointInjector) error { return inj.restartArmed(inj.pickNode(true)) },
	(*failpointInjector).forceElection,
	func(inj *failpointInjector) error { return inj.restartArmed(len(inj.cluster.Nodes) - 1) }, // restores a snapshot
	(*failpointInjector).forceSnapshotInstall,
}

// killAtFailpoint arms failpoints on all nodes and runs triggers until a node crashes. Half of the
// time the other nodes stay armed, so that they can crash too.
func killAtFailpoint(r *round) (func() error, error) {
	coverage := r.testbed.coverage
	inj := &failpointInjector{round: r, armed: coverage.pending()}
	if len(inj.armed) == 0 {
		return nil, nil
	}
	for i := range r.cluster.Nodes {
		if err := inj.arm(i); err != nil {
			return nil, err
		}
	}
	first := coverage.lastTrigger[inj.armed[r.rng.IntN(len(inj.armed))]]
	for k := range triggers {
		trigger := (first + k) % len(triggers)
		if err := triggers[trigger](inj); err != nil {
			return nil, err
		}
		if waitFor(time.Second, func() bool { return len(inj.crashes()) > 0 }) {
			for _, name := range inj.crashes() {
				coverage.lastTrigger[name] = trigger
			}
			break
		}
	}
	if r.rng.IntN(2) == 0 {
		inj.disarm()
	}
	return func() error {
		inj.disarm()
		for i, n := range inj.cluster.Nodes {
			if _, err := os.Stat(inj.controlFile(i) + failpoint.ReachedSuffix); err == nil {
				<-n.Exited() // the node reached a failpoint and is exiting
			}
		}
		for _, name := range inj.crashes() {
			coverage.crashes[name]++
		}
		return wipe(coverage.dir)
	}, nil
}

// controlFile returns the path of the file that lists node i's armed failpoints.
func (inj *failpointInjector) controlFile(i int) string {
	return filepath.Join(inj.testbed.coverage.dir, fmt.Sprint(inj.node(i).PID()))
}

func (inj *failpointInjector) arm(i int) error {
	return os.WriteFile(inj.controlFile(i), []byte(strings.Join(inj.armed, "\n")), 0o600)
}

func (inj *failpointInjector) disarm() {
	for i := range inj.cluster.Nodes {
		_ = os.Remove(inj.controlFile(i))
	}
}

// crashes returns the failpoints at which nodes have crashed during this injection.
func (inj *failpointInjector) crashes() (names []string) {
	reached, _ := filepath.Glob(filepath.Join(inj.testbed.coverage.dir, "*"+failpoint.ReachedSuffix))
	for _, path := range reached {
		if name, err := os.ReadFile(path); err == nil && slices.Contains(failpoint.Names, string(name)) {
			names = append(names, string(name))
		}
	}
	return names
}

// restartArmed restarts node i and arms the new process.
func (inj *failpointInjector) restartArmed(i int) error {
	inj.node(i).Kill()
	if err := inj.start(i); err != nil {
		return err
	}
	return inj.arm(i)
}

// forceElection pauses the leader for up to a second, so that the followers start an election.
func (inj *failpointInjector) forceElection() error {
	n := inj.node(inj.pickNode(true))
	n.Pause()
	defer n.Resume()
	waitFor(time.Second, func() bool { return len(inj.crashes()) > 0 })
	return nil
}

// forceSnapshotInstall replaces a node under a leader with a compacted log, which must then send a
// snapshot. Nodes that crash in the meantime are restarted, because the join needs a quorum.
func (inj *failpointInjector) forceSnapshotInstall() error {
	last := len(inj.cluster.Nodes) - 1
	i := inj.rng.IntN(last)
	inj.transfer(last)
	inj.node(i).Kill()
	inj.archiveLog(i)
	replaced := make(chan error, 1)
	go func() { replaced <- inj.replace(i) }()
	for {
		select {
		case err := <-replaced:
			return err
		case <-time.After(20 * time.Millisecond):
		}
		for j := range inj.cluster.Nodes {
			if j == i {
				continue
			}
			if err := inj.start(j); err != nil {
				return err
			}
		}
	}
}
