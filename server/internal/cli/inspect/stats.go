package inspect

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

const minTopInterval = 100 * time.Millisecond

// statsFlags are the flags that `stats` and `top` share.
type statsFlags struct {
	window     time.Duration
	limit      uint32
	stale, all bool
}

func (f *statsFlags) register(cmd *cobra.Command, window time.Duration) {
	cmd.Flags().DurationVar(&f.window, "window", window, "how far to look back, from 10s to 1h")
	cmd.Flags().Uint32Var(&f.limit, "limit", 10, "maximum number of rows in each list, up to 100")
	cmdutil.AddStaleFlag(cmd, &f.stale)
	cmdutil.AddAllNamespacesFlag(cmd, &f.all)
}

func (f *statsFlags) request(ctx context.Context, env *cmdutil.Env, args []string) (*holdfastv1.GetStatsRequest, error) {
	if f.all {
		namespaces, err := env.FetchNamespaces(ctx, f.stale)
		if err != nil {
			return nil, err
		}
		if namespaces.GetSharded() {
			fmt.Fprintln(env.Stderr, "note: statistics cover one cluster; 'holdfast namespace list' shows the endpoints of the others")
		}
	}
	return &holdfastv1.GetStatsRequest{
		Namespace: env.NamespaceOrAll(f.all), Prefix: cmdutil.PrefixArgument(args), Window: durationpb.New(f.window), Limit: f.limit, Stale: f.stale,
	}, nil
}

func newStatsCommand(env *cmdutil.Env) *cobra.Command {
	var flags statsFlags
	var series bool
	cmd := &cobra.Command{
		Use:   "stats [PREFIX]",
		Short: "Show lock statistics",
		Long: `Show how the locks at and below PREFIX were used recently, with the worst blockers,
the most contended locks and the longest holders.

A figure is exact unless it is marked: ~ is an estimate, >= is a lower bound, and ?
means that the node did not track the name, because too many others were in use or its
namespace has just moved.`,
		Example: `  holdfast stats
  holdfast stats orders/42 --window 1h --series
  holdfast stats --output json | jq '.worstBlockers[0]'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := flags.request(cmd.Context(), env, args)
			if err != nil {
				return err
			}
			request.IncludeSeries = series
			resp, err := cmdutil.Invoke(cmd.Context(), env, true, (*cmdutil.Node).GetStats, request)
			if err != nil {
				return err
			}
			return env.PrintResult(resp, "%s", strings.TrimSuffix(formatStats(resp), "\n"))
		},
	}
	flags.register(cmd, 5*time.Minute)
	cmd.Flags().BoolVar(&series, "series", false, "include a time series")
	return cmd
}

func newTopCommand(env *cmdutil.Env) *cobra.Command {
	var flags statsFlags
	var interval time.Duration
	var count uint
	cmd := &cobra.Command{
		Use:   "top [PREFIX]",
		Short: "Show live lock statistics",
		Long: `Show the report of "holdfast stats" and refresh it until interrupted with Ctrl-C. On a
terminal, the lists are shortened to fit the screen. Otherwise the reports are printed
one after another, with --output json as one line each. Once it has shown a report,
the command keeps running through an outage.`,
		Example: `  holdfast top
  holdfast top orders --interval 10s --count 6 > orders.txt`,
		Args: cobra.MaximumNArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, args []string) error {
			if interval < minTopInterval {
				return exit.Usagef("for example --interval 2s", "--interval %s: must be at least %s", interval, minTopInterval)
			}
			request, err := flags.request(ctx, env, args)
			if err == nil {
				err = runTop(ctx, env, request, interval, count)
			}
			if ctx.Err() == nil {
				return err
			}
			return nil // Ctrl-C is the normal way to stop
		}),
	}
	flags.register(cmd, time.Minute)
	cmd.Flags().DurationVar(&interval, "interval", 2*time.Second, "time between refreshes")
	cmd.Flags().UintVar(&count, "count", 0, "exit after this many refreshes (default: run until interrupted)")
	return cmd
}

func runTop(ctx context.Context, env *cmdutil.Env, request *holdfastv1.GetStatsRequest, interval time.Duration, count uint) error {
	for n := uint(1); ; n++ {
		resp, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetStats, request)
		switch {
		case err == nil:
			if err := printFrame(env, resp); err != nil || n == count {
				return err
			}
		case n == 1 || n == count || ctx.Err() != nil:
			return err
		default:
			fmt.Fprintf(env.Stderr, "%s cannot refresh: %s\n", time.Now().Format(time.TimeOnly), output.Printable(err.Error()))
		}
		if !sleep.For(ctx, interval) {
			return ctx.Err()
		}
	}
}

// printFrame redraws a terminal, or appends to any other output. A frame leaves the terminal's modes as
// they were, so nothing needs to be restored on exit.
func printFrame(env *cmdutil.Env, resp *holdfastv1.GetStatsResponse) error {
	height := output.TerminalHeight(env.Stdout)
	if height == 0 || env.Format == output.JSON {
		return env.PrintResult(resp, "%s", formatStats(resp))
	}
	const home, noWrap, wrap, clearLine, clearBelow = "\x1b[H", "\x1b[?7l", "\x1b[?7h", "\x1b[2K", "\x1b[J"
	lines := fitStats(resp, max(1, height-1))
	_, err := io.WriteString(env.Stdout, home+noWrap+clearLine+strings.Join(lines, "\n"+clearLine)+"\n"+clearBelow+wrap)
	return err
}

// fitStats shortens the lists of resp until the report has at most the given number of lines.
func fitStats(resp *holdfastv1.GetStatsResponse, height int) []string {
	for {
		lines := strings.Split(strings.TrimSuffix(formatStats(resp), "\n"), "\n")
		rows := max(len(resp.GetWorstBlockers()), len(resp.GetMostContended()), len(resp.GetLongestHolders()), len(resp.GetChildren())) - 1
		switch {
		case len(lines) <= height:
			return lines
		case rows < 3 && len(resp.GetChildren()) > 0: // the least urgent list makes room for the others
			resp.Children = nil
		case rows < 1:
			return lines[:height]
		default:
			resp.WorstBlockers, resp.MostContended = firstN(resp.GetWorstBlockers(), rows), firstN(resp.GetMostContended(), rows)
			resp.LongestHolders, resp.Children = firstN(resp.GetLongestHolders(), rows), firstN(resp.GetChildren(), rows)
		}
	}
}

func firstN[T any](list []T, n int) []T { return list[:min(len(list), n)] }
