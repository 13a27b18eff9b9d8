package chaos

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/devcluster"
)

// usage counts the resources of a node that are checked for leaks.
type usage struct{ goroutines, files int }

// leakTolerance is the allowed growth of each count. It covers peer streams and closing
// connections.
const leakTolerance = 40

func (u usage) leakSince(before usage) string {
	if u.goroutines == 0 || before.goroutines == 0 {
		return "no readable go_goroutines metric"
	}
	if u.goroutines > before.goroutines+leakTolerance {
		return fmt.Sprintf("%d goroutines (initially %d)", u.goroutines, before.goroutines)
	}
	if u.files > before.files+leakTolerance {
		return fmt.Sprintf("%d open files (initially %d)", u.files, before.files)
	}
	return ""
}

// usageOf measures a running node.
func (r *round) usageOf(n *devcluster.Node) (u usage) {
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	u.files = len(files)
	res, err := r.http.Get(n.AdminURL + "/metrics")
	if err != nil {
		return u
	}
	defer func() { _ = res.Body.Close() }()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), "go_goroutines "); ok {
			u.goroutines, _ = strconv.Atoi(value)
		}
	}
	return u
}

// wipe removes the contents of dir.
func wipe(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
