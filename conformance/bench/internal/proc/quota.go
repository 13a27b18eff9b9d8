package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// quotaPeriod is the scheduling period in microseconds. It is far below Raft's heartbeat timeout, so
// that throttling causes no election.
const quotaPeriod = 50_000

// LimitCPU moves the processes into a new cgroup, in which they share the given number of cores. It
// requires write access to /sys/fs/cgroup. The returned function kills them and removes the cgroup.
func LimitCPU(cores float64, processes []*Process) (remove func(), err error) {
	const v1Root, v2Root = "/sys/fs/cgroup/cpu", "/sys/fs/cgroup"
	root := v2Root
	if _, err := os.Stat(filepath.Join(v1Root, "cpu.cfs_quota_us")); err == nil {
		root = v1Root
	}
	dir, err := os.MkdirTemp(root, "holdfast-bench-")
	if err != nil {
		return nil, fmt.Errorf("create a cgroup, which requires root: %w", err)
	}
	remove = func() {
		for _, p := range processes {
			p.Kill()
		}
		os.Remove(dir)
	}
	// The files are never created, so a directory that is not a CPU cgroup causes an error.
	write := func(name string, values ...any) error {
		file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintln(file, values...)
		return errors.Join(err, file.Close())
	}
	if quota := int(cores * quotaPeriod); root == v1Root {
		err = errors.Join(write("cpu.cfs_period_us", quotaPeriod), write("cpu.cfs_quota_us", quota))
	} else {
		err = write("cpu.max", quota, quotaPeriod)
	}
	for _, p := range processes {
		err = errors.Join(err, write("cgroup.procs", p.PID()))
	}
	if err != nil {
		remove()
		return nil, fmt.Errorf("set a CPU quota: %w", err)
	}
	return remove, nil
}
