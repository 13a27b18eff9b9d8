// Package cli implements the commands of the holdfast binary.
//
// Commands write results to stdout and diagnostics to stderr, so that their output can be piped.
// They return errors instead of printing them; exit.go maps errors to messages and exit codes.
//
// `lock` and `bench` open sessions with the Go SDK. The other client commands make individual RPCs
// through it (call.go). To add a command, register it in newRootCommand, test it with a script in
// testdata/script, and run `make generate` to update docs/reference/cli.md.
package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// defaultEndpoint is the default client address of `holdfast dev` and `holdfast server`.
const defaultEndpoint = "http://127.0.0.1:7480"

// app holds the global flags, standard streams and RPC client shared by all commands.
type app struct {
	version     string
	endpoints   []string
	format      outputFormat
	timeout     time.Duration
	namespace   string
	tls         tlsFlags
	auth        authFlags
	idleTimeout time.Duration // `watch` reconnects after this long without a message

	rpcMu sync.Mutex
	rpc   *holdfast.RPCClient                      // created on first use; guarded by rpcMu
	home  atomic.Pointer[holdfastv1.NamespaceHome] // named by the last redirect

	waitNotice sync.Once // limits `lock` to one notice about a slow acquire

	stdin  io.Reader
	stdout io.Writer
	stderr io.Writer
}

// Main runs the command line in os.Args and returns the exit code. version may be empty.
func Main(version string) int {
	return run(context.Background(), resolveVersion(version), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// Commands returns the command tree for documentation generators. Use Main to execute a command.
func Commands() *cobra.Command { return newRootCommand(&app{}) }

// run executes one command line and returns the exit code.
func run(ctx context.Context, version string, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	out := &errWriter{w: stdout}
	a := &app{version: version, stdin: stdin, stdout: out, stderr: stderr, idleTimeout: streamIdleTimeout}
	defer a.close()
	root := newRootCommand(a)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(out)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(withTraceFromEnvironment(ctx))
	if out.err != nil && (err == nil || errors.Is(err, out.err)) {
		err = exitErrorf(exitFailed, "the operation itself succeeded",
			"cannot write output: %v", out.err)
	}
	if err == nil {
		return exitOK
	}
	if isCobraUsage(err) {
		err = usageError(cmd.CommandPath()+" --help", "%s", firstLine(err.Error()))
	}
	return reportError(stderr, a.format, a.addRedirectHint(a.improveAuthHint(a.tls.improveHint(a.addLockHint(err), a.certificateRequested()))))
}

func newRootCommand(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "A distributed lock service with fencing tokens and leases",
		Long: `Holdfast is a distributed lock service. Clients acquire locks by name and receive a
fencing token. If a client fails, its session expires and the lock passes to
the next waiter.`,
		Example: `  holdfast dev                                      # start a local server
  holdfast lock nightly-report -- ./report.sh       # run a command under a lock
  holdfast ls                                       # list locks and their holders
  holdfast explain nightly-report                   # show what is blocking a waiter`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	showVersion := root.Flags().Bool("version", false, "print the version")
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *showVersion {
			return newVersionCommand(a).RunE(cmd, args)
		}
		return cmd.Help()
	}
	flags := root.PersistentFlags()
	flags.StringSliceVar(&a.endpoints, "endpoints", endpointsFromEnvironment(),
		"comma-separated node URLs (env: HOLDFAST_ENDPOINTS)")
	flags.VarP(&a.format, "output", "o", "output format: text or json")
	flags.DurationVar(&a.timeout, "timeout", 10*time.Second,
		"timeout for reaching the cluster, including retries")
	flags.StringVarP(&a.namespace, "namespace", "n", os.Getenv("HOLDFAST_NAMESPACE"),
		"namespace of locks and sessions (env: HOLDFAST_NAMESPACE) (default \"default\")")
	a.tls.addFlags(flags)
	a.auth.addFlags(flags)

	root.AddGroup(
		&cobra.Group{ID: "locks", Title: "Lock Commands:"},
		&cobra.Group{ID: "inspect", Title: "Inspection Commands:"},
		&cobra.Group{ID: "admin", Title: "Administration Commands:"})
	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add("locks", newLockCommand(a), newAcquireCommand(a), newRenewCommand(a), newReleaseCommand(a), newEscapeCommand(a))
	add("inspect", newListCommand(a), newGetCommand(a), newWaitsCommand(a), newExplainCommand(a), newWatchCommand(a),
		newDeadlocksCommand(a), newInversionsCommand(a),
		newSessionsCommand(a), newHistoryCommand(a), newStatsCommand(a), newTopCommand(a))
	add("admin", newServerCommand(a), newDevCommand(a), newClusterCommand(a), newStandbyCommand(a), newRevokeCommand(a), newAuditCommand(a),
		newBenchCommand(a), newDebugCommand(a))
	add("admin", newFreezeCommand(a), newThawCommand(a), newFreezesCommand(a), newRequestReleaseCommand(a), newClearCommand(a))
	add("admin", newConfigCommand(a), newCertCommand(a))
	add("admin", newAuthCommand(a), newPolicyCommand(a))
	add("admin", newEncryptionCommand(a), newBackupCommand(a), newNamespaceCommand(a))
	root.AddCommand(newVersionCommand(a), &cobra.Command{
		Use: "exit-codes", Short: "Exit codes used by holdfast", Long: exitCodesHelp,
	})
	acceptDays(root)
	return root
}

// helpOnly makes a parent command print its help and reject unknown subcommands. By default, cobra
// would exit with 0 for an unknown subcommand.
func helpOnly(cmd *cobra.Command) {
	cmd.Args = cobra.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
}

func endpointsFromEnvironment() []string {
	var found []string
	for e := range strings.SplitSeq(os.Getenv("HOLDFAST_ENDPOINTS"), ",") {
		if e = strings.TrimSpace(e); e != "" {
			found = append(found, e)
		}
	}
	if len(found) == 0 {
		return []string{defaultEndpoint}
	}
	return found
}

// isCobraUsage reports whether err is a command-line parsing error. Cobra has no error type for
// these, so they are recognized by their text.
func isCobraUsage(err error) bool {
	for _, prefix := range []string{
		"unknown command", "unknown flag", "unknown shorthand", "flag needs an argument",
		"invalid argument", "accepts ", "requires at least", "requires at most", "required flag",
		"bad flag syntax", "if any flags in the group", "at least one of the flags",
	} {
		if strings.HasPrefix(err.Error(), prefix) {
			return true
		}
	}
	return false
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}
