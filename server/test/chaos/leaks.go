package chaos

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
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
func (r *round) usageOf(n *devcluster.Node) usage {
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	return usage{goroutines: r.metric(n, "go_goroutines"), files: len(files)}
}

// metric returns the value of an integer metric, or 0 if it cannot be read.
func (r *round) metric(n *devcluster.Node, name string) (value int) {
	res, err := r.http.Get(n.AdminURL + "/metrics")
	if err != nil {
		return 0
	}
	defer func() { _ = res.Body.Close() }()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			value, _ = strconv.Atoi(text)
		}
	}
	return value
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
