// Package hosts maintains the hosts file from which drivers resolve the names of a case (see PROTOCOL.md).
package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// Variable is the environment variable that names the file.
const Variable = "CONFORMANCE_HOSTS_FILE"

var (
	mu    sync.Mutex
	names = map[string][]string{}
)

// Create creates the file, and passes it to the processes that start from now on.
func Create() (remove func(), err error) {
	dir, err := os.MkdirTemp("", "conformance-hosts")
	if err != nil {
		return nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	if err := os.Setenv(Variable, filepath.Join(dir, "hosts")); err != nil {
		return remove, err
	}
	return remove, Set("localhost", "127.0.0.1")
}

// Set replaces the addresses of a name. Without any, the name does not resolve. It is safe for concurrent use.
func Set(name string, addresses ...string) error {
	path := os.Getenv(Variable)
	if path == "" {
		return errors.New("there is no hosts file")
	}
	mu.Lock()
	defer mu.Unlock()
	names[name] = addresses
	var text strings.Builder
	for name, addresses := range names {
		for _, address := range addresses {
			fmt.Fprintln(&text, address, name)
		}
	}
	// A driver must never see a partial file.
	if err := os.WriteFile(path+".new", []byte(text.String()), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
