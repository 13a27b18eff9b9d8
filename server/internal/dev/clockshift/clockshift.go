// Package clockshift lets a test set the wall clock of one holdfast process wrong, while its monotonic clock
// stays right. The shift applies to every call of time.Now, including those in Raft and crypto/tls. File
// times, which come from the kernel, are not shifted.
//
// Only a binary for linux/amd64 that was built with the tag "clockshift" or "failpoints" has the mechanism.
package clockshift

import (
	"os"
	"path/filepath"
	"runtime"
	"time"
)

const (
	// Tag is the build tag that adds the mechanism and nothing else.
	Tag = "clockshift"
	// DirEnv is the environment variable that names the control directory, which several processes can share.
	DirEnv = "CLOCKSHIFT_DIR"
	// Supported reports whether the mechanism exists on this platform.
	Supported = runtime.GOOS == "linux" && runtime.GOARCH == "amd64"
)

// Set shifts by whole seconds the wall clock of the node that runs with "--name", name. The empty name stands
// for processes without that flag. A process reads its offset before main starts, and then every 10 ms.
func Set(dir, name string, offset time.Duration) error {
	file := controlFile(dir, name)
	if err := os.WriteFile(file+".tmp", []byte(offset.String()), 0o600); err != nil {
		return err
	}
	return os.Rename(file+".tmp", file)
}

func controlFile(dir, name string) string { return filepath.Join(dir, name+".clock") }
