package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

func newWatchCommand(env *cmdutil.Env) *cobra.Command {
	var cursor string
	var count int
	cmd := &cobra.Command{
		Use:   "watch [PREFIX]",
		Short: "Stream lock events",
		Long: `Print one line per event for the locks at and below PREFIX until interrupted. If the
connection breaks, the watch resumes on any available node without missing events.
If the namespace moves to another cluster, the watch warns of a gap and continues there.

With --output json, each event includes a cursor. Pass it to --cursor to resume in a
later run. The command fails with COMPACTED if that position is no longer retained.`,
		Example: `  holdfast watch
  holdfast watch orders --output json | jq -r 'select(.kind=="LOCK_EVENT_KIND_GRANTED").token'`,
		Args: cobra.MaximumNArgs(1),
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, args []string) error {
			request := &holdfastv1.WatchLocksRequest{Namespace: env.Namespace, Prefix: cmdutil.PrefixArgument(args), Cursor: cursor}
			err := runWatch(ctx, env, request, count, streamIdleTimeout)
			if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled)) {
				return nil // Ctrl-C is the normal way to stop
			}
			return err
		}),
	}
	cmd.Flags().StringVar(&cursor, "cursor", "", "resume after the event with this cursor")
	cmd.Flags().IntVar(&count, "count", 0, "exit after this many events (default: run until interrupted)")
	return cmd
}

// runWatch prints events, reconnecting as needed. It fails if it cannot reconnect within --timeout,
// measured from the end of the last stream that delivered a message.
func runWatch(ctx context.Context, env *cmdutil.Env, request *holdfastv1.WatchLocksRequest, count int, idleTimeout time.Duration) error {
	lastActive, seen := time.Now(), 0
	started, moved := false, false // a stream has delivered a message; the namespace has left since the last one
	opts := holdfast.CallOptions{Idempotent: true, KeepTrying: func(error) bool { return time.Since(lastActive) <= env.Timeout }}
	for {
		_, err := cmdutil.Call(ctx, env, opts, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.WatchLocksResponse, error) {
			last, err := watchNode(ctx, env, n, request, idleTimeout, func() bool {
				seen++
				return count > 0 && seen >= count
			})
			if last != nil {
				started, moved, lastActive = true, false, time.Now()
			}
			if cmdutil.RedirectOf(err) != nil || apierror.Detail(err).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE {
				moved = started
			}
			return last, err
		})
		if !moved || apierror.Detail(err).GetReason() != holdfastv1.ErrorReason_ERROR_REASON_COMPACTED {
			return err
		}
		fmt.Fprintln(env.Stderr, "warning: the namespace has moved; events during the move may be missing")
		request.Cursor, moved, lastActive = "", false, time.Now()
	}
}

// streamIdleTimeout is how long to wait for a message before reconnecting. The server sends a
// progress message every 10s.
const streamIdleTimeout = 15 * time.Second

// watchNode prints the events of one stream and advances request.Cursor. It returns the last message,
// if there was one. The error is nil once done, which is called after each event, returns true.
func watchNode(ctx context.Context, env *cmdutil.Env, n *cmdutil.Node, request *holdfastv1.WatchLocksRequest,
	idleTimeout time.Duration, done func() bool,
) (last *holdfastv1.WatchLocksResponse, err error) {
	errUnresponsive := connect.Errorf(connect.CodeUnavailable, "%s is not responding", n.URL())
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(idleTimeout, func() { cancel(errUnresponsive) })
	defer func() {
		idle.Stop()
		if err != nil && errors.Is(context.Cause(ctx), errUnresponsive) {
			err = errUnresponsive
		}
	}()
	stream, err := n.WatchLocks(ctx, request)
	if err != nil {
		return last, err
	}
	defer func() { _ = stream.Close() }()
	for {
		event, err := stream.Receive()
		if errors.Is(err, io.EOF) {
			return last, exit.Errorf(exit.Unavailable,
				"run the command again to watch from the current position", "the server closed the stream")
		}
		if err != nil {
			return last, err
		}
		idle.Reset(idleTimeout)
		last = event
		if event.GetKind() == holdfastv1.LockEventKind_LOCK_EVENT_KIND_PROGRESS {
			if request.GetCursor() == "" {
				fmt.Fprintf(env.Stderr, "watching %s\n", output.Prefix(request.GetPrefix()))
			}
			request.Cursor = event.GetCursor()
			continue
		}
		if err := printEvent(env, event); err != nil {
			return last, err
		}
		request.Cursor = event.GetCursor()
		if done() {
			return last, nil
		}
	}
}

// printEvent prints one event per line.
func printEvent(env *cmdutil.Env, e *holdfastv1.WatchLocksResponse) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, e)
	}
	kind := output.Enum(e.GetKind().String(), "LOCK_EVENT_KIND_")
	parts := []string{fmt.Sprintf("%d.%d", e.GetStamp().GetIndex(), e.GetStamp().GetOffset()),
		fmt.Sprintf("%-9s", kind), output.Claims(e.GetClaims())}
	add := func(name, value string) {
		if value != "" {
			parts = append(parts, name+"="+output.Printable(value))
		}
	}
	add("owner", output.OwnerName(e.GetSessionId(), e.GetOwner()))
	add("grant", formatID(e.GetGrantId()))
	add("token", formatID(e.GetToken()))
	if o := e.GetOutcome(); o != holdfastv1.Outcome_OUTCOME_UNSPECIFIED {
		add("outcome", strings.ReplaceAll(output.Outcome(o), " ", "_"))
	}
	if r := e.GetEnded(); r != holdfastv1.EndReason_END_REASON_UNSPECIFIED {
		add("ended", strings.ReplaceAll(output.Enum(r.String(), "END_REASON_"), " ", "_"))
	}
	if e.GetCycle() != nil {
		add("cycle", output.Cycle(e.GetCycle()))
	}
	add("detail", e.GetDetail())
	_, err := fmt.Fprintln(env.Stdout, strings.Join(parts, "  "))
	return err
}
