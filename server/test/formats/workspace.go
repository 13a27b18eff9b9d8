package formats

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/clockshift"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
)

const (
	timeout        = 45 * time.Second
	adminTokenFile = "admin.token"
)

// workspace runs servers and commands in a temporary directory. They get only relative paths, so
// their files do not depend on its location. Calls use JSON, which works with any version.
type workspace struct {
	binary   string
	root     string // has dir and the server logs
	dir      string
	ports    map[string]int
	releases []func()
	servers  map[string]*server

	clockOffset time.Duration
}

type server struct {
	cmd    *exec.Cmd
	exited chan struct{}
}

func newWorkspace(binary string) (*workspace, error) {
	root, err := os.MkdirTemp("", "holdfast-fixture")
	if err != nil {
		return nil, err
	}
	w := &workspace{binary: binary, root: root, dir: filepath.Join(root, "files"), ports: map[string]int{}, servers: map[string]*server{}}
	err = os.Mkdir(w.dir, 0o700)
	for _, name := range []string{"n1", "n2", "n3"} {
		port, release, reserveErr := ports.Reserve(0, 1, 2)
		if err = cmp.Or(err, reserveErr); reserveErr == nil {
			w.ports[name], w.releases = port, append(w.releases, release)
		}
	}
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *workspace) close() {
	for name := range w.servers {
		_ = w.stop(name, syscall.SIGKILL) // It may have exited.
	}
	for _, release := range w.releases {
		release()
	}
	os.RemoveAll(w.root)
}

// setClock sets the wall clock of all processes, whether or not they have a --name.
func (w *workspace) setClock(now time.Time) error {
	w.clockOffset = time.Until(now)
	err := clockshift.Set(w.root, "", w.clockOffset)
	for node := range w.ports {
		err = errors.Join(err, clockshift.Set(w.root, node, w.clockOffset))
	}
	return err
}

func (w *workspace) url(node string) string { return "http://127.0.0.1:" + strconv.Itoa(w.ports[node]) }

// address expands a variable in an argument; see Step.
func (w *workspace) address(variable string) string {
	node, kind, _ := strings.Cut(variable, ".")
	if host, ok := map[string]string{"peer": "127.0.0.1", "elsewhere": "127.77.0.1"}[kind]; ok {
		return host + ":" + strconv.Itoa(w.ports[node]+1)
	}
	if kind == "tls" {
		return strings.Replace(w.url(node), "http:", "https:", 1)
	}
	return w.url(node)
}

func (w *workspace) command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, w.binary)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, os.Expand(arg, w.address))
	}
	cmd.Dir, cmd.Env = w.dir, []string{"TZ=UTC", "HOLDFAST_GRACE_PERIOD=0s", "TMPDIR=" + w.root, clockshift.DirEnv + "=" + w.root}
	return cmd
}

func (w *workspace) start(node string, args []string) error {
	log, err := os.OpenFile(filepath.Join(w.root, node+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := w.command(context.Background(), slices.Concat([]string{"server", "--client-port", strconv.Itoa(w.ports[node])}, args))
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{}
	devcluster.DieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return err
	}
	s := &server{cmd: cmd, exited: make(chan struct{})}
	w.servers[node] = s
	go func() {
		_ = cmd.Wait() // stop reads the status.
		close(s.exited)
	}()
	return nil
}

func (w *workspace) stop(node string, signal syscall.Signal) error {
	s := w.servers[node]
	if err := s.cmd.Process.Signal(signal); err != nil && (signal != syscall.SIGKILL || !errors.Is(err, os.ErrProcessDone)) {
		return err
	}
	select {
	case <-s.exited:
	case <-time.After(timeout):
		return fmt.Errorf("%s does not stop", node)
	}
	delete(w.servers, node)
	if signal != syscall.SIGKILL && !s.cmd.ProcessState.Success() {
		return fmt.Errorf("%s stopped with %v", node, s.cmd.ProcessState)
	}
	return nil
}

// eventually repeats try until it succeeds, the node exits or the timeout passes.
func (w *workspace) eventually(node string, try func() error) error {
	var exited chan struct{}
	if s := w.servers[node]; s != nil {
		exited = s.exited
	}
	for deadline := time.Now().Add(timeout); ; {
		err := try()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		select {
		case <-exited:
			return fmt.Errorf("%s has exited: %w", node, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (w *workspace) logs() (text string) {
	for node := range w.ports {
		if log, err := os.ReadFile(filepath.Join(w.root, node+".log")); err == nil {
			text += fmt.Sprintf("\nlog of %s:\n%s", node, log[max(0, len(log)-3000):])
		}
	}
	return text
}

// run runs a CLI command against a node. It returns the output, which it decodes if it is JSON.
func (w *workspace) run(node string, args []string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := w.command(ctx, args)
	cmd.Env = append(cmd.Env, "HOLDFAST_ENDPOINTS="+w.url(node))
	if _, err := os.Stat(filepath.Join(w.dir, adminTokenFile)); err == nil {
		cmd.Env = append(cmd.Env, "HOLDFAST_AUTH_TOKEN_FILE="+adminTokenFile)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s%s", err, out, stderr.Bytes())
	}
	if !json.Valid(out) {
		return string(out), nil
	}
	return decode(out)
}

// call returns the response of a unary method, or an array with the first messages of a stream.
func (w *workspace) call(s Step) (any, error) {
	body, err := json.Marshal(cmp.Or[any](s.Request, struct{}{}))
	if err != nil {
		return nil, err
	}
	contentType := "application/json"
	if s.Messages > 0 {
		contentType = "application/connect+json"
		body = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url(s.node())+"/holdfast.v1."+s.Call, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Close = true
	req.Header.Set("Content-Type", contentType)
	if token, err := os.ReadFile(filepath.Join(w.dir, cmp.Or(s.Token, adminTokenFile))); err == nil {
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if s.Messages > 0 && resp.StatusCode == http.StatusOK {
		return readStream(resp.Body, s.Messages)
	}
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return nil, errors.Join(err, fmt.Errorf("%s: %s", resp.Status, text))
	}
	return decode(text)
}

func readStream(r io.Reader, count int) (any, error) {
	var messages []any
	for range count {
		var header [5]byte // flags and length
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return nil, err
		}
		text := make([]byte, binary.BigEndian.Uint32(header[1:]))
		if _, err := io.ReadFull(r, text); err != nil {
			return nil, err
		}
		if header[0] != 0 {
			return nil, fmt.Errorf("the stream ended with %s", text)
		}
		message, err := decode(text)
		if err != nil {
			return nil, err
		}
		messages = append(messages, message)
	}
	return messages, nil
}
