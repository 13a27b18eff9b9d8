package cmdutil

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// statusScript runs its argument, and then prints a NUL byte and the exit status. The supervisor of
// `lock` reaps all of its children, so Cmd.Wait may never see the status.
const statusScript = `/bin/sh -c "$1"; printf '\000%d' $?`

const maxTokenCommandOutput = 32 << 10

// tokenRunner runs --auth-token-command. Its errors omit the command and its output, either of
// which may contain a secret.
type tokenRunner struct {
	command string
	stderr  io.Writer
	cancel  context.CancelFunc
	running sync.Mutex
}

func newTokenRunner(command string, stderr io.Writer) (*tokenRunner, credentials.TokenSource) {
	ctx, cancel := context.WithCancel(context.Background())
	c := &tokenRunner{command: command, stderr: stderr, cancel: cancel}
	return c, credentials.Callback(ctx, c.run)
}

// stop kills a running command and waits for it, so that it does not outlive this process.
func (c *tokenRunner) stop() {
	c.cancel()
	c.running.Lock()
	defer c.running.Unlock()
}

func (c *tokenRunner) run(ctx context.Context) (string, time.Time, error) {
	c.running.Lock()
	defer c.running.Unlock()
	var stdout tokenOutput
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", statusScript, "sh", c.command)
	cmd.Stdout, cmd.Stderr = &stdout, c.stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the terminal belongs to the command under the lock
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // a background process may keep stdout open
	if err := cmd.Start(); err != nil {
		return "", time.Time{}, err
	}
	_ = cmd.Wait() // see statusScript
	token, trailer, _ := strings.Cut(string(stdout), "\x00")
	switch status, err := strconv.Atoi(trailer); {
	case err != nil:
		return "", time.Time{}, errors.New("the command timed out or printed something other than a token")
	case status != 0:
		return "", time.Time{}, fmt.Errorf("the command exited with status %d", status)
	}
	return token, jwtExpiry(token), nil
}

// tokenOutput is a writer that fails beyond maxTokenCommandOutput.
type tokenOutput []byte

func (o *tokenOutput) Write(b []byte) (int, error) {
	if len(*o)+len(b) > maxTokenCommandOutput {
		return 0, io.ErrShortWrite
	}
	*o = append(*o, b...)
	return len(b), nil
}

// jwtExpiry returns the unverified expiry of a JWT, or the zero time for any other token.
func jwtExpiry(token string) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	var claims struct {
		Expiry float64 `json:"exp"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil || claims.Expiry == 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Expiry), 0)
}
