package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/backups"
	"github.com/holdfast-dev/holdfast/server/internal/cli/bench"
	"github.com/holdfast-dev/holdfast/server/internal/cli/cluster"
	"github.com/holdfast-dev/holdfast/server/internal/cli/control"
	"github.com/holdfast-dev/holdfast/server/internal/cli/inspect"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/locks"
	"github.com/holdfast-dev/holdfast/server/internal/cli/node"
	"github.com/holdfast-dev/holdfast/server/internal/cli/security"
)

// Main runs the command line in os.Args and returns the exit code. version may be empty.
func Main(version string) int {
	return run(context.Background(), resolveVersion(version), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// Commands returns the command tree for documentation generators. Use Main to execute a command.
func Commands() *cobra.Command { return newRootCommand(&cmdutil.Env{}) }

// run executes one command line and returns the exit code.
func run(ctx context.Context, version string, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	out := output.NewErrWriter(stdout)
	env := &cmdutil.Env{Version: version, Stdin: stdin, Stdout: out, Stderr: stderr}
	defer env.Close()
	root := newRootCommand(env)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(out)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(cmdutil.WithTraceFromEnvironment(ctx))
	if out.Err() != nil && (err == nil || errors.Is(err, out.Err())) {
		err = exit.Errorf(exit.Failed, "the operation itself succeeded",
			"cannot write output: %v", out.Err())
	}
	if err == nil {
		return exit.OK
	}
	if isCobraUsage(err) {
		firstLine, _, _ := strings.Cut(err.Error(), "\n")
		err = exit.Usagef(cmd.CommandPath()+" --help", "%s", firstLine)
	}
	return exit.Report(stderr, env.Format, env.AddHint(err))
}

func newRootCommand(env *cmdutil.Env) *cobra.Command {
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
			return newVersionCommand(env).RunE(cmd, args)
		}
		return cmd.Help()
	}
	env.AddFlags(root.PersistentFlags())

	root.AddGroup(
		&cobra.Group{ID: "locks", Title: "Lock Commands:"},
		&cobra.Group{ID: "inspect", Title: "Inspection Commands:"},
		&cobra.Group{ID: "admin", Title: "Administration Commands:"})
	add := func(section string, groups ...[]*cobra.Command) {
		for _, cmd := range slices.Concat(groups...) {
			cmd.GroupID = section
			root.AddCommand(cmd)
		}
	}
	add("locks", locks.Commands(env))
	add("inspect", inspect.Commands(env))
	add("admin", node.Commands(env), cluster.Commands(env), backups.Commands(env), control.Commands(env),
		security.Commands(env), bench.Commands(env))
	root.AddCommand(newVersionCommand(env), &cobra.Command{
		Use: "exit-codes", Short: "Exit codes used by holdfast", Long: exit.CodesHelp,
	})
	parseValues(root)
	return root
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
