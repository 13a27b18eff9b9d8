package tutorial

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

// TestTutorial runs the "sh" blocks in one shell, and expects the "text" blocks in its output, in order.
func TestTutorial(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	base, err := devcluster.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	ports := strings.NewReplacer("7480", strconv.Itoa(base), "7580", strconv.Itoa(base+100), "7680", strconv.Itoa(base+200))
	output := normalize(runScript(t, ports.Replace(strings.Join(blocks(t, page, "sh"), ""))))
	for _, want := range blocks(t, page, "text") {
		var found bool
		_, output, found = strings.Cut(output, normalize(want))
		if !found {
			t.Fatalf("the output does not continue with:\n%s", want)
		}
	}
}

func blocks(t *testing.T, page []byte, language string) (contents []string) {
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(page, -1) {
		contents = append(contents, string(match[1]))
	}
	if len(contents) == 0 {
		t.Fatalf("the tutorial has no %s blocks", language)
	}
	return contents
}

// variable matches tokens, IDs, durations and host names. It also matches exit statuses, which are kept.
var variable = regexp.MustCompile(`(exit status )?\d[\w.µ]*|\S+, pid`)

func normalize(text string) string {
	return variable.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(match string) string {
		if strings.HasPrefix(match, "exit") {
			return match
		}
		return "N"
	})
}

func runScript(t *testing.T, script string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	shell.Dir = t.TempDir()
	shell.Env = []string{"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH")}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.WaitDelay = 10 * time.Second
	output, err := shell.CombinedOutput()
	t.Logf("output:\n%s", output)
	if err != nil {
		if shell.Process != nil {
			_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // the script's background jobs
		}
		t.Fatal(err)
	}
	return string(output)
}
