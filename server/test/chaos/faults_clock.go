package chaos

import (
	"debug/buildinfo"
	"errors"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
)

// clockJumps are the sizes of a jump in either direction. The last one outlasts all default retention periods.
var clockJumps = []time.Duration{2 * time.Second, 10 * time.Minute, 26 * time.Hour, 400 * 24 * time.Hour}

// probeClockShift checks that the wall clock of a server binary can be shifted.
func probeClockShift(binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	if !clockshift.Supported || !slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && (strings.Contains(s.Value, clockshift.Tag) || strings.Contains(s.Value, "failpoints"))
	}) {
		return errors.New("requires a server for linux/amd64 that was built with -tags " + clockshift.Tag + "; see make chaos")
	}
	return nil
}

func (tb *testbed) clockDir() string { return filepath.Join(tb.dir, "clocks") }

func (r *round) shiftClocks(offset time.Duration, nodes []int) (err error) {
	for _, i := range nodes {
		err = errors.Join(err, clockshift.Set(r.testbed.clockDir(), r.node(i).Name, offset))
	}
	return err
}

// jumpClocks returns a fault that sets the wall clock of one node or of all nodes wrong. One of them then begins a
// term, which is when the clocks affect tokens. Another term begins after the clocks are right again.
func jumpClocks(all bool) func(*round) (func() error, error) {
	return func(r *round) (func() error, error) {
		nodes := r.shuffledNodes()
		if !all {
			nodes = nodes[:1]
		}
		offset := clockJumps[r.rng.IntN(len(clockJumps))] * time.Duration(1-2*r.rng.IntN(2))
		r.logSchedule("the clocks of nodes %v jump by %v", nodes, offset)
		if err := r.shiftClocks(offset, nodes); err != nil {
			return nil, err
		}
		r.changeLeader(nodes[0])
		return func() error {
			err := r.shiftClocks(0, nodes)
			r.changeLeader(r.pickNode(false))
			return err
		}, nil
	}
}

// changeLeader tries to begin a term that node i leads, once the members have polled each other's clocks.
func (r *round) changeLeader(i int) {
	time.Sleep(1200 * time.Millisecond)
	if r.leader() == i {
		r.transfer(r.pickNode(false))
	}
	r.transfer(i)
}
