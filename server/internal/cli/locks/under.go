package locks

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/supervise"
)

// flagsWithUnder are the flags of `lock` that do not describe an acquire.
var flagsWithUnder = []string{"under", "kill-after", "workers", "no-reentry"}

// parseUnder checks the command line of `lock --under`, and returns the grant.
func parseUnder(cmd *cobra.Command, args []string, text string) (ref holdfast.GrantRef, err error) {
	switch dash := cmd.ArgsLenAtDash(); {
	case dash < 0 || dash == len(args):
		return ref, exit.Usagef("holdfast lock --under GRANT -- COMMAND ARGS", "expected -- and a command")
	case dash > 0:
		return ref, exit.Usagef("to take another lock, nest it: holdfast lock --under GRANT -- holdfast lock NAME -- COMMAND",
			"--under takes no lock names")
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(flagsWithUnder, f.Name) {
			err = exit.Usagef("the grant keeps the settings with which it was acquired", "--%s cannot be used with --under", f.Name)
		}
	})
	if err != nil {
		return ref, err
	}
	return cmdutil.ParseGrant(text)
}

// runUnder runs the command under a grant that another process acquired, and leaves it held (HF-11.47).
func runUnder(ctx context.Context, env *cmdutil.Env, s *supervise.Supervisor, ref holdfast.GrantRef, command []string, f *lockFlags) error {
	conn, err := env.Connection()
	if err != nil {
		return err
	}
	client, err := env.ConnectSDK(conn)
	if err != nil {
		return err
	}
	defer closeSDK(client)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopListening := cancelOnSignal(s.Signals, cancel)
	started, code := false, exit.OK
	err = client.Under(ctx, ref, func(_ context.Context, g *holdfast.BorrowedGrant) error {
		if err := stopListening(); err != nil {
			return err
		}
		tree, err := startCommand(s, g, g.Name(), command, f)
		if err != nil {
			return err
		}
		defer tree.Close()
		started = true
		f.ttl = g.Remaining() // the watchdog scales its periods to it
		w := newWatchdog(borrowedLock{g}, tree, g.Name(), f, env.Stderr)
		code = supervise.ExitCode(w.run(s.Signals))
		if w.lost {
			code = exit.Lost
		}
		if code != exit.OK {
			return exit.With(code)
		}
		return nil
	})
	if interrupted := stopListening(); interrupted != nil {
		return interrupted
	}
	lost, ok := errors.AsType[*holdfast.LostError](err)
	switch {
	case code != exit.OK:
		return exit.With(code)
	case !ok:
		return err
	case started:
		return exit.Errorf(exit.Lost, restartHint, "the command succeeded, but %v", lost)
	default:
		return exit.Errorf(exit.Lost, "unless the grant, --namespace or --endpoints is wrong, "+restartHint,
			"grant %s is not held %s, so the command was not started: %s", ref, env.InNamespace(), lost.Detail)
	}
}

const restartHint = "another client may have held the lock since; start the job again from its first step"

// cancelOnSignal calls cancel if a signal ends the job. stop leaves later signals to the caller, and returns the
// error to exit with if there was such a signal. It may be called repeatedly.
func cancelOnSignal(signals <-chan os.Signal, cancel context.CancelFunc) (stop func() error) {
	stopped, result := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(result)
		for {
			select {
			case <-stopped:
				return
			case sig := <-signals:
				if err := exitOnSignal(sig); err != nil {
					result <- err
					cancel()
					return
				}
			}
		}
	}()
	return sync.OnceValue(func() error {
		close(stopped)
		return <-result
	})
}

// borrowedLock lets the watchdog guard a borrowed grant. Release requests go to the grant's own session, but
// Remaining accounts for their deadlines.
type borrowedLock struct{ *holdfast.BorrowedGrant }

func (borrowedLock) ReleaseRequested() <-chan struct{} { return nil }

func (borrowedLock) ReleaseRequest() (_ holdfast.ReleaseRequest, ok bool) {
	return holdfast.ReleaseRequest{}, false
}

func (l borrowedLock) Err() error { return l.Check() }

func (l borrowedLock) LostReason() holdfast.LostReason {
	if lost, ok := errors.AsType[*holdfast.LostError](l.Check()); ok {
		return lost.Reason
	}
	return ""
}
