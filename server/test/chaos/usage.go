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

// usage is what must not grow with time.
type usage struct{ goroutines, files int }

// slack is what an idle node may have beyond another: streams to peers, connections that are being closed.
const slack = 40

func (u usage) beyond(before usage) string {
	if u.goroutines > before.goroutines+slack {
		return fmt.Sprintf("%d goroutines, %d before", u.goroutines, before.goroutines)
	}
	if u.files > before.files+slack {
		return fmt.Sprintf("%d open files, %d before", u.files, before.files)
	}
	return ""
}

// usageOf a node that runs.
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

// wipe removes what is in a directory.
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
