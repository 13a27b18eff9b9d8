package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Error is a failure with advice for the operator.
type Error struct {
	error
	hint string
}

// Hint suggests a fix to the operator.
func (e Error) Hint() string { return e.hint }

func (e Error) Unwrap() error { return e.error }

func errorf(hint, format string, args ...any) error { return Error{fmt.Errorf(format, args...), hint} }

const (
	damagedHint = "use another copy or an older backup; in a store, --base-index selects an older base backup"
	upgradeHint = "use the version of holdfast that wrote the backup, or a later one"
	listHint    = "holdfast backup list shows what can be restored"
)

var (
	errTruncated = errorf(damagedHint, "the backup is truncated")
	errCorrupt   = errors.New("the backup is corrupt")
)

func corruptf(format string, args ...any) error {
	return errorf(damagedHint, "%w: %s", errCorrupt, fmt.Sprintf(format, args...))
}

// contentError classifies a failure to decode data whose checksum is correct.
func contentError(err error) error {
	if errors.As(err, new(datadir.UnsupportedVersionError)) {
		return errorf(upgradeHint, "the backup is from a newer version: %w", err)
	}
	return corruptf("%v", err)
}

func writeError(where string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrExist):
		return errorf("a backup is never overwritten; choose another name", "%s already exists", where)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return errorf("free some space or choose another location", "cannot write %s: %w", where, err)
	}
	return fmt.Errorf("cannot write %s: %w", where, err)
}
