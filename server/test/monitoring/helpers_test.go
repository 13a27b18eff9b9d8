package monitoring

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

const (
	deployDir = "../../deploy/monitoring/"
	docsDir   = "../../../docs/"
	timeout   = 90 * time.Second
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}

func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// load decodes the YAML or JSON files that match a pattern in deployDir, and returns them by path.
func load[T any](t *testing.T, pattern string) map[string]T {
	t.Helper()
	paths, err := filepath.Glob(deployDir + pattern)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	files := map[string]T{}
	for _, path := range paths {
		var file T
		check(t, yaml.Unmarshal([]byte(readFile(t, path)), &file))
		files[path] = file
	}
	return files
}

// program returns the path of the first of names that is installed.
func program(t *testing.T, names ...string) string {
	t.Helper()
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Fatalf("%s is not on PATH: install the Debian packages prometheus and prometheus-alertmanager", names[0])
	return ""
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

var eventually = poll.Poller{Interval: 250 * time.Millisecond, Timeout: timeout}.Succeeds
