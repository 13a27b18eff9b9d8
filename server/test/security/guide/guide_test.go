package guide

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

// guideScript joins the shell blocks of the guide, and replaces its ports with free ones.
func guideScript(t *testing.T) string {
	guide, err := os.ReadFile("../../../../docs/guides/security.md")
	if err != nil {
		t.Fatal(err)
	}
	base, err := devcluster.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(guide, -1) {
		script.Write(block[1])
	}
	return regexp.MustCompile(`\b7[4-6]8[0-2]\b`).ReplaceAllStringFunc(script.String(), func(digits string) string {
		port, _ := strconv.Atoi(digits)
		return strconv.Itoa(port - 7480 + base)
	})
}

func TestSecurityGuide(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", guideScript(t))
	shell.Dir = t.TempDir()
	shell.Env = []string{"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH")}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	shell.WaitDelay = time.Second
	out, err := shell.CombinedOutput()
	t.Logf("output:\n%s", out)
	if err != nil {
		if shell.Process != nil {
			_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // the nodes, if the script started any
		}
		log, _ := os.ReadFile(filepath.Join(shell.Dir, "n1.log"))
		t.Fatalf("%v\nn1.log:\n%s", err, log)
	}
	for _, want := range []string{
		`billing holds invoices/42`,
		`exit status 77`,
		`system:admin.*policy\.set`,
		`token:billing.*lock\.acquire.*payroll/1`,
		`token:billing.*lock\.release.*invoices/42`,
		`(?s)principal: +token:billing.*billing +lock +default +invoices`, // after the restore
	} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("output does not match %q", want)
		}
	}
}
