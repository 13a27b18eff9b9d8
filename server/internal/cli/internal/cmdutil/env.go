// Package cmdutil provides what the command groups share: the global flags and standard streams (Env),
// the connection to the cluster, RPCs with retries, and common flags.
package cmdutil

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

// defaultEndpoint is the default client address of `holdfast dev` and `holdfast server`.
const defaultEndpoint = "http://127.0.0.1:7480"

// Env holds the global flags, standard streams and RPC client shared by all commands. The flags are
// parsed after the commands are created, so a command must not read them before it runs.
type Env struct {
	Version   string
	Endpoints []string
	Format    output.Format
	Timeout   time.Duration
	Namespace string // empty for the default namespace
	Yes       bool   // see Confirm
	Local     bool   // see Deployment

	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer

	tls  tlsFlags
	auth authFlags

	rpcMu sync.Mutex
	rpc   *holdfast.RPCClient                      // created on first use; guarded by rpcMu
	home  atomic.Pointer[holdfastv1.NamespaceHome] // named by the last redirect
}

// AddFlags registers the global flags.
func (env *Env) AddFlags(flags *pflag.FlagSet) {
	flags.StringSliceVar(&env.Endpoints, "endpoints", endpointsFromEnvironment(),
		"comma-separated node URLs (env: HOLDFAST_ENDPOINTS)")
	flags.VarP(&env.Format, "output", "o", "output format: text or json")
	flags.DurationVar(&env.Timeout, "timeout", 10*time.Second,
		"timeout for reaching the cluster, including retries")
	flags.StringVarP(&env.Namespace, "namespace", "n", os.Getenv("HOLDFAST_NAMESPACE"),
		"namespace of locks and sessions (env: HOLDFAST_NAMESPACE) (default \"default\")")
	env.tls.addFlags(flags)
	env.auth.addFlags(flags)
}

func endpointsFromEnvironment() []string {
	found := parse.List(os.Getenv("HOLDFAST_ENDPOINTS"))
	if len(found) == 0 {
		return []string{defaultEndpoint}
	}
	return found
}

// PrintResult prints res in JSON mode and the formatted message otherwise.
func (env *Env) PrintResult(res proto.Message, format string, args ...any) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, res)
	}
	_, err := fmt.Fprintf(env.Stdout, format+"\n", args...)
	return err
}

// NewProgressBar starts a progress bar on stderr. It is invisible unless the output is text for a terminal.
func (env *Env) NewProgressBar(label string) *output.ProgressBar {
	if env.Format == output.Text && output.IsTerminal(env.Stderr) {
		return output.NewProgressBar(env.Stderr, label)
	}
	return output.NewProgressBar(io.Discard, label)
}

// PrintJSON prints a value as one line. API messages need PrintResult or output.PrintJSON instead.
func (env *Env) PrintJSON(value any) error { return json.NewEncoder(env.Stdout).Encode(value) }
