package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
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
	addStaleFlag(cmd, &f.stale)
	addAllNamespacesFlag(cmd, &f.all)
}

func (f *statsFlags) request(a *app, args []string) *holdfastv1.GetStatsRequest {
	request := &holdfastv1.GetStatsRequest{
		Namespace: a.sessionNamespace(f.all), Window: durationpb.New(f.window), Limit: f.limit, Stale: f.stale,
	}
	if len(args) == 1 {
		request.Prefix = strings.TrimSuffix(args[0], "/")
	}
	return request
}

func newStatsCommand(a *app) *cobra.Command {
	var flags statsFlags
	var series bool
	cmd := &cobra.Command{
		Use:   "stats [PREFIX]",
		Short: "Show lock statistics",
		Long: `Show how the locks at and below PREFIX were used recently, with the worst blockers,
the most contended locks and the longest holders.

A figure is exact unless it is marked: ~ is an estimate, >= is a lower bound, and ?
means that the node did not track the name, because too many others were in use.`,
		Example: `  holdfast stats
  holdfast stats orders/42 --window 1h --series
  holdfast stats --output json | jq '.worstBlockers[0]'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := flags.request(a, args)
			request.IncludeSeries = series
			resp, err := a.fetchStats(cmd.Context(), request)
			if err != nil {
				return err
			}
			return a.printResult(resp, "%s", strings.TrimSuffix(formatStats(resp), "\n"))
		},
	}
	flags.register(cmd, 5*time.Minute)
	cmd.Flags().BoolVar(&series, "series", false, "include a time series")
	return cmd
}

func (a *app) fetchStats(ctx context.Context, request *holdfastv1.GetStatsRequest) (*holdfastv1.GetStatsResponse, error) {
	return invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.GetStatsResponse, error) {
		return n.stats().GetStats(ctx, request)
	})
}

func newTopCommand(a *app) *cobra.Command {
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
		RunE: func(cmd *cobra.Command, args []string) error {
			if interval < minTopInterval {
				return usageError("for example --interval 2s", "--interval %s: must be at least %s", interval, minTopInterval)
			}
			ctx, stop := cancelOnInterrupt(cmd.Context())
			defer stop()
			if err := a.top(ctx, flags.request(a, args), interval, count); ctx.Err() == nil {
				return err
			}
			return nil // Ctrl-C is the normal way to stop
		},
	}
	flags.register(cmd, time.Minute)
	cmd.Flags().DurationVar(&interval, "interval", 2*time.Second, "time between refreshes")
	cmd.Flags().UintVar(&count, "count", 0, "exit after this many refreshes (default: run until interrupted)")
	return cmd
}

func (a *app) top(ctx context.Context, request *holdfastv1.GetStatsRequest, interval time.Duration, count uint) error {
	for n := uint(1); ; n++ {
		resp, err := a.fetchStats(ctx, request)
		switch {
		case err == nil:
			if err := a.printFrame(resp); err != nil || n == count {
				return err
			}
		case n == 1 || n == count || ctx.Err() != nil:
			return err
		default:
			fmt.Fprintf(a.stderr, "%s cannot refresh: %s\n", time.Now().Format(time.TimeOnly), printable(err.Error()))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		}
	}
}

// printFrame redraws a terminal, or appends to any other output. A frame leaves the terminal's modes as
// they were, so nothing needs to be restored on exit.
func (a *app) printFrame(resp *holdfastv1.GetStatsResponse) error {
	height := terminalHeight(a.stdout)
	if height == 0 || a.format == outputJSON {
		return a.printResult(resp, "%s", formatStats(resp))
	}
	const home, noWrap, wrap, clearLine, clearBelow = "\x1b[H", "\x1b[?7l", "\x1b[?7h", "\x1b[2K", "\x1b[J"
	lines := fitStats(resp, max(1, height-1))
	_, err := io.WriteString(a.stdout, home+noWrap+clearLine+strings.Join(lines, "\n"+clearLine)+"\n"+clearBelow+wrap)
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

// terminalHeight returns the number of rows of a terminal, or 0 for any other output.
func terminalHeight(w io.Writer) int {
	if wrapper, ok := w.(*errWriter); ok {
		w = wrapper.w
	}
	if f, ok := w.(interface{ Fd() uintptr }); ok {
		if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil {
			return int(size.Row)
		}
	}
	return 0
}
