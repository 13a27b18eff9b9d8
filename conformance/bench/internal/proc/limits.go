package proc

import "syscall"

// wantedFileLimit is enough for 10,000 sessions with up to three connections each.
const wantedFileLimit = 65_536

// RaiseFileLimit raises RLIMIT_NOFILE towards 65,536 for this process and its children, and returns
// the resulting limit.
func RaiseFileLimit() (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, err
	}
	if limit.Cur >= wantedFileLimit {
		return limit.Cur, nil
	}
	raised := syscall.Rlimit{Cur: wantedFileLimit, Max: max(limit.Max, wantedFileLimit)}
	if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &raised) == nil {
		return raised.Cur, nil
	}
	limit.Cur = min(limit.Max, wantedFileLimit) // Raising the hard limit requires privileges.
	return limit.Cur, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
}
