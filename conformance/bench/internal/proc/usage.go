package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// clockTick is the unit of CPU times in /proc (USER_HZ is 100).
const clockTick = 10 * time.Millisecond

// CPU returns the user and system CPU time that the process has used.
func (p *Process) CPU() (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	if err != nil {
		return 0, err
	}
	return parseStat(stat)
}

// parseStat sums utime and stime, fields 14 and 15 of /proc/PID/stat. Field 2 is the process name,
// which may contain spaces and parentheses.
func parseStat(stat []byte) (time.Duration, error) {
	end := bytes.LastIndexByte(stat, ')')
	if end < 0 {
		return 0, fmt.Errorf("no process name in %q", stat)
	}
	fields := strings.Fields(string(stat[end+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("got %d fields after the process name, want at least 13", len(fields))
	}
	user, err1 := strconv.ParseInt(fields[11], 10, 64)
	system, err2 := strconv.ParseInt(fields[12], 10, 64)
	if err1 != nil || err2 != nil {
		return 0, fmt.Errorf("invalid CPU times %q and %q", fields[11], fields[12])
	}
	return time.Duration(user+system) * clockTick, nil
}

// Memory returns the current and peak resident set size in bytes.
func (p *Process) Memory() (rss, peak int64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		return 0, 0, err
	}
	rss, err = statusBytes(status, "VmRSS:")
	if err != nil {
		return 0, 0, err
	}
	peak, err = statusBytes(status, "VmHWM:")
	return rss, peak, err
}

// statusBytes parses a line such as "VmRSS: 1234 kB" and returns the value in bytes.
func statusBytes(status []byte, key string) (int64, error) {
	for line := range strings.Lines(string(status)) {
		fields := strings.Fields(line)
		if len(fields) == 3 && fields[0] == key && fields[2] == "kB" {
			n, err := strconv.ParseInt(fields[1], 10, 64)
			return n << 10, err
		}
	}
	return 0, fmt.Errorf("%s not found in process status", key)
}

// OwnCPU returns the user and system CPU time that the calling process has used.
func OwnCPU() (time.Duration, error) { return usedCPU(syscall.RUSAGE_SELF) }

// ChildrenCPU returns the user and system CPU time of the children that have exited.
func ChildrenCPU() (time.Duration, error) { return usedCPU(syscall.RUSAGE_CHILDREN) }

func usedCPU(who int) (time.Duration, error) {
	var usage syscall.Rusage
	err := syscall.Getrusage(who, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), err
}
