package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// operator is the stderr of a command, and types the answer to its question.
type operator struct {
	strings.Builder
	keyboard io.Writer
	answer   func() string
}

func (o *operator) Write(b []byte) (int, error) {
	if strings.HasSuffix(string(b), "[y/N] ") {
		fmt.Fprint(o.keyboard, o.answer())
	}
	return o.Builder.Write(b)
}

// runOnTerminal is like runAt with a pseudo-terminal as stdin. It calls answer when the command asks.
func runOnTerminal(t *testing.T, url, line string, answer func() string) (out string, code int) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer keyboard.Close()
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	screen := &operator{keyboard: keyboard, answer: answer}
	code = run(t.Context(), "test", append(strings.Fields(line), "--endpoints", url), terminal, screen, screen)
	return screen.String(), code
}

// mustRunAt returns the output of a command that has to succeed.
func mustRunAt(t *testing.T, url, line string) string {
	t.Helper()
	out, code := runAt(t, url, line)
	if code != exit.OK {
		t.Fatalf("%s: exit code %d: %s", line, code, out)
	}
	return out
}

// HF-15.4: only a yes applies a deletion, and only to the revision that was shown.
func TestPolicyDeletionIsConfirmed(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	apply := func(roles string) string {
		file := filepath.Join(t.TempDir(), "policy.yaml")
		if err := os.WriteFile(file, []byte("roles: "+roles), 0o600); err != nil {
			t.Fatal(err)
		}
		return "policy apply -f " + file
	}
	mustRunAt(t, url, apply("[{name: a}, {name: b}]"))
	for _, step := range []struct {
		answer, meanwhile string
		code              int
		want              string
	}{
		{answer: "\n", code: exit.Failed, want: "not confirmed"},
		{answer: "no\n", code: exit.Failed, want: "not confirmed"},
		{answer: "\x04", code: exit.Failed, want: "not confirmed"}, // Ctrl-D
		{answer: "y\n", meanwhile: apply("[{name: a}, {name: b}, {name: c}]"), code: exit.Failed, want: "someone else has changed the policy"},
		{answer: "Yes\n", code: exit.OK, want: "role c, of nobody\nContinue? [y/N] applied revision=3"},
	} {
		out, code := runOnTerminal(t, url, apply("[{name: a}]"), func() string {
			if step.meanwhile != "" {
				mustRunAt(t, url, step.meanwhile)
			}
			return step.answer
		})
		if code != step.code || !strings.Contains(out, "-  - name: b\n") || !strings.Contains(out, step.want) {
			t.Errorf("answer %q: got exit code %d and %q, want %d, the difference and %q", step.answer, code, out, step.code, step.want)
		}
	}
}

// HF-15.4: the deletion starts over from the policy that someone else has written, and asks again.
func TestRoleEditKeepsConcurrentChange(t *testing.T) {
	t.Parallel()
	url, asked := holdfasttest.Start(t).URL(), 0
	mustRunAt(t, url, "role set a --subject token:a --rule monitor")
	out, code := runOnTerminal(t, url, "role delete a", func() string {
		asked++
		if asked == 1 {
			mustRunAt(t, url, "quota set namespace other --rate 5")
		}
		return "y\n"
	})
	const want = "# revision 3\nquotas:\n  - namespace: other\n    rate: 5\n"
	if got := mustRunAt(t, url, "policy get"); code != exit.OK || asked != 2 || got != want {
		t.Errorf("got exit code %d, %d questions and %q, want 0, 2 and %q; output: %s", code, asked, got, want, out)
	}
}

func TestRevokeLockSparesNewHolder(t *testing.T) {
	t.Parallel()
	url := holdfasttest.Start(t).URL()
	acquire := func() string {
		return regexp.MustCompile(`grant=(\S+)`).FindStringSubmatch(mustRunAt(t, url, "acquire job --ttl 1h"))[1]
	}
	holder := acquire()
	out, code := runOnTerminal(t, url, "revoke lock job", func() string {
		mustRunAt(t, url, "release "+holder)
		holder = acquire()
		return "y\n"
	})
	if code != exit.Failed || !strings.Contains(out, "already ended") || !strings.Contains(out, "job is held by grant="+holder) {
		t.Errorf("got exit code %d and %q, want 1 and the new holder", code, out)
	}
	mustRunAt(t, url, "renew "+holder)
}
