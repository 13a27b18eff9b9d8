package locks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/supervise"
)

// lockHandle is the subset of *holdfast.Handle that the watchdog uses.
type lockHandle interface {
	Lost() <-chan struct{}
	ReleaseRequested() <-chan struct{}
	ReleaseRequest() (holdfast.ReleaseRequest, bool)
	Remaining() time.Duration
	LostReason() holdfast.LostReason
	Err() error
}

// commandGrant is the grant under which a command runs: a *holdfast.Handle or a *holdfast.BorrowedGrant.
type commandGrant interface {
	Check() error
	Ref() holdfast.GrantRef
	Token() int64
	Slots() []int
}

// lockFlags are the flags of `lock`.
type lockFlags struct {
	acquireFlags
	under     string
	killAfter time.Duration
	workers   workerPolicy

	releaseSignal signalValue // 0 sends none
}

func newLockCommand(env *cmdutil.Env) *cobra.Command {
	f := &lockFlags{acquireFlags: acquireFlags{ttl: 30 * time.Second, wait: waitForever}, workers: workersWait}
	cmd := &cobra.Command{
		Use:   "lock (NAME... | --under GRANT) [flags] -- COMMAND [ARGS...]",
		Short: "Run a command under a lock",
		Long: `Wait for a lock, run a command while renewing it, and release it when the command
and every process it started (its workers) have exited. Exits with the command's
status. If the lock is not granted within --wait, it exits with 75 if another client
has it, and with 69 if a freeze, a move or a recovery is the cause.

Several names are acquired atomically, with one fencing token, so their order cannot
cause a deadlock.

The command's environment has HOLDFAST_NAME (the first name) and HOLDFAST_TOKEN (the token).
It runs in its own process group, which gets the terminal when it needs it. HUP,
INT, QUIT, TERM, USR1, USR2, ALRM, WINCH, TSTP and CONT are forwarded to the group.
A suspended command keeps its lock. If holdfast is killed, so are the workers.

If the lock cannot be renewed, the command and its workers get TERM when the time
left falls to --kill-after, and KILL just before expiry. If it is revoked, they get TERM
immediately and KILL after --kill-after; set --lock-delay to block the next holder
until then. In both cases the exit code is 76.

If a release request has a deadline, TERM and KILL precede it as they precede expiry.
With --release-signal, TERM waits for at least half of the time, unless KILL is due.

A 'holdfast lock' or 'holdfast acquire' inside the command does not wait for this
lock, which it finds in HOLDFAST_PARENTS. Parallel nested commands exclude each other.
Permits are the exception: a nested command takes its own. If an enclosing lock has
been lost, the nested command exits with 76.

With --numbered, HOLDFAST_SLOT has the slot, or several separated by commas. With
--item, it has the index of the item in HOLDFAST_ITEM. All users of a pool must list
the same items in the same order.

With --under, the command runs under a grant from 'holdfast acquire', which is renewed
meanwhile and not released. If that grant has ended, or ends before the command does,
the exit code is 76. A revocation or release is noticed within 10s.

Workers that leave the process group (setsid, daemons) are tracked on Linux only.`,
		Example: `  holdfast lock nightly-report -- ./report.sh
  holdfast lock db/migrate --wait 0 -- ./migrate         # try once, 75 if held
  holdfast lock cron/mail --wait 0 --min-hold 5m -- ./mail   # once, on one of many hosts
  holdfast lock encoders --permits 3 -- ./encode         # at most three at a time
  holdfast lock phones --item pixel --item iphone -- sh -c './test "$HOLDFAST_ITEM"'
  holdfast lock --under "$grant" -- ./migrate            # one step of a pipeline
  holdfast lock accounts/1 accounts/2 -- ./transfer      # both or neither
  holdfast lock cache --shared -- ./read-cache
  holdfast lock orders/42 --wait 10s --ttl 10s -- sh -c 'curl -H "token: $HOLDFAST_TOKEN" ...'`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.killAfter < 0 {
				return exit.Usagef("use 0 to kill immediately", "--kill-after must not be negative")
			}
			if cmd.Flags().Changed("under") {
				ref, err := parseUnder(cmd, args, f.under)
				if err != nil {
					return err
				}
				return supervised(func(s *supervise.Supervisor) error { return runUnder(cmd.Context(), env, s, ref, args, f) })
			}
			dash := cmd.ArgsLenAtDash()
			if dash < 1 || dash == len(args) {
				return exit.Usagef("holdfast lock NAME -- COMMAND ARGS", "expected one or more lock names, followed by -- and a command")
			}
			if cmd.Flags().Changed("wait") && f.wait < 0 {
				return exit.Usagef("omit --wait to wait indefinitely", "--wait must not be negative")
			}
			if err := f.checkNames(args[:dash]); err != nil {
				return err
			}
			return supervised(func(s *supervise.Supervisor) error {
				return runLocked(cmd.Context(), env, s, args[:dash], args[dash:], f)
			})
		},
	}
	f.register(env, cmd, "maximum time to wait for the lock; 0 tries once (default: wait indefinitely)")
	cmd.Flags().Lookup("wait").DefValue = "0s" // hide the sentinel default from the help
	f.registerItems(cmd)
	cmd.Flags().StringVar(&f.under, "under", "", "run under this `grant`, which another process acquired, instead of acquiring a lock")
	cmd.Flags().DurationVar(&f.killAfter, "kill-after", 5*time.Second,
		"time between TERM and KILL (if the lock is lost, at most a third of the TTL or lease)")
	cmd.Flags().Var(&f.releaseSignal, "release-signal", "signal for the command when a release is requested, such as TERM (default: none)")
	cmd.Flags().BoolVar(&f.notifyContention, "notify-contention", false, "treat a waiter for the lock as a release request")
	cmd.Flags().Var(&f.workers, "workers",
		"what to do with workers that outlive the command: wait, kill, or leave (running without the lock)")
	return cmd
}

// waitForever is the value of --wait that disables the wait limit.
const waitForever = time.Duration(-1)

// supervised runs in two processes: the wrapper that the user started, and the supervisor that the
// wrapper spawns. Only the supervisor calls run.
func supervised(run func(*supervise.Supervisor) error) error {
	if !supervise.IsSupervisor() {
		code, err := supervise.Wrap()
		if err != nil {
			return exit.Errorf(exit.Lost, "if the lock was held, it expires after its --ttl", "%v", err)
		}
		return exit.With(code)
	}
	s, err := supervise.Attach()
	if err != nil {
		return err
	}
	err = run(s)
	s.Done()
	return err
}

// runLocked waits for the lock and runs the command under it. Closing the client releases the
// lock, so it is not deferred: a panic must not release it while workers are running.
func runLocked(ctx context.Context, env *cmdutil.Env, s *supervise.Supervisor, names, command []string, f *lockFlags) error {
	conn, err := env.Connection()
	if err != nil {
		return err
	}
	client, err := env.ConnectSDK(conn, holdfast.WithTTL(f.ttl), holdfast.WithClientMetadata(jobMetadata(command)))
	if err != nil {
		return err
	}
	var tree *supervise.Tree
	h, err := waitForLock(ctx, env, client, names, f.acquireFlags, s.Signals)
	if err == nil {
		if tree, err = startCommand(s, h, names[0], command, f); err != nil {
			waiveMinHold(env, h)
		}
	}
	if err != nil {
		closeSDK(client)
		return err
	}
	defer tree.Close()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if f.lease > 0 {
		go renewLease(ctx, h, f.lease)
	}
	name := strings.Join(names, " ")
	w := newWatchdog(h, tree, name, f, env.Stderr)
	w.grace = min(w.grace, max(h.Remaining()/2, w.margin)) // a lock policy may have set a short maximum hold time
	code := supervise.ExitCode(w.run(s.Signals))
	switch {
	case w.wrapperDied && f.lockDelay > 0:
		// Let the lock expire, because a release would skip the lock delay.
	case w.lost:
		return closeAfterLoss(client)
	default:
		releaseLock(env, h, name)
		closeSDK(client)
	}
	return exit.With(code)
}

func startCommand(s *supervise.Supervisor, h commandGrant, name string, command []string, f *lockFlags) (*supervise.Tree, error) {
	if err := h.Check(); err != nil { // this process may have been frozen since the grant
		return nil, exit.Errorf(exit.Lost, "the command was not started; try again", "%v", err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = slices.Concat(os.Environ(),
		[]string{fmt.Sprintf("HOLDFAST_TOKEN=%d", h.Token()), "HOLDFAST_NAME=" + name, f.declarationVariable()},
		f.parents.variables(h.Ref(), f.workers == workersLeave && f.under == ""), f.slotVariables(h.Slots()))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	tree, err := s.Start(cmd)
	if err != nil {
		return nil, startError(command[0], err)
	}
	return tree, nil
}

var errSuspended = errors.New("suspended while waiting")

// waitForLock blocks until the lock is held. A suspended job leaves the queue, so that its command
// does not start, and rejoins it when resumed.
func waitForLock(ctx context.Context, env *cmdutil.Env, client *holdfast.Client, names []string, f acquireFlags,
	signals <-chan os.Signal,
) (*holdfast.Handle, error) {
	ctx, err := f.withDeclaration(ctx, client)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(f.wait)
	var noticeOnce sync.Once
	for {
		h, err := waitUntilSignal(ctx, env, client, names, &f, signals, &noticeOnce)
		if errors.Is(err, errSuspended) {
			for sig := <-signals; sig != syscall.SIGCONT; sig = <-signals {
				if err := exitOnSignal(sig); err != nil {
					return nil, err
				}
			}
		} else if !f.parents.excuse(ctx, env, err) {
			return h, err
		}
		if f.wait > 0 {
			f.wait = max(time.Until(deadline), 0)
		}
	}
}

// exitOnSignal returns the error to exit with if sig arrives before the command has started, or nil
// if sig is not fatal.
func exitOnSignal(sig os.Signal) error {
	if supervise.Terminates(sig) || sig == syscall.SIGKILL {
		return exit.With(exit.Signal + int(sig.(syscall.Signal)))
	}
	return nil
}

// waitUntilSignal makes one acquire, and cancels it if a signal ends or suspends the job.
func waitUntilSignal(ctx context.Context, env *cmdutil.Env, client *holdfast.Client, names []string, f *acquireFlags,
	signals <-chan os.Signal, noticeOnce *sync.Once,
) (*holdfast.Handle, error) {
	lock, err := f.sdkLock(client, names)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		h   *holdfast.Handle
		err error
	}
	results := make(chan result, 1)
	go func() {
		h, err := lock.Acquire(ctx, f.sdkOptions()...)
		results <- result{h, err}
	}()
	notice := time.After(cmdutil.RetryNoticeDelay / 4)
	for {
		select {
		case r := <-results:
			return r.h, r.err
		case <-notice:
			go noticeOnce.Do(func() { printWaitNotice(ctx, env, names) })
		case sig := <-signals:
			err := exitOnSignal(sig)
			if sig == syscall.SIGTSTP {
				err = errSuspended
			}
			if err != nil {
				cancel()
				if r := <-results; r.err == nil {
					waiveMinHold(env, r.h)
					_ = r.h.Release(ctx) // stops the SDK from tracking the grant, and retries in the background
				}
				return nil, err
			}
		}
	}
}

// printWaitNotice explains a slow acquire. If the cluster is unreachable, cmdutil.CallWithRetry prints its
// retry notice. Contention is reported only on a terminal, because cron emails any output.
func printWaitNotice(ctx context.Context, env *cmdutil.Env, names []string) {
	name := names[0]
	request := &holdfastv1.GetLockRequest{Name: name, Namespace: env.Namespace, Stale: true}
	// Avoid cmdutil.Invoke: it installs a SIGINT handler, so the command would not inherit an ignored
	// SIGINT.
	res, err := cmdutil.CallWithRetry(ctx, env, env.Timeout, cmdutil.Bind((*cmdutil.Node).GetLock, request))
	if printGraceNotice(env, res) || !output.IsTerminal(env.Stderr) {
		return
	}
	if len(names) > 1 && err == nil {
		fmt.Fprintf(env.Stderr, "waiting for %s; 'holdfast waits' shows what blocks them\n", output.Printable(strings.Join(names, " ")))
	} else if f := res.GetLock().GetFreeze(); f != nil {
		fmt.Fprintf(env.Stderr, "waiting for %s, which is frozen: %s\n", output.Printable(name), output.Printable(f.GetReason()))
	} else if cover := res.GetLock().GetCoveredBy(); len(cover) > 0 {
		fmt.Fprintf(env.Stderr, "waiting for %s; %s\n", output.Printable(name), output.Blocker(cover[0].GetBlocker()))
	} else if err == nil {
		fmt.Fprintf(env.Stderr, "waiting for %s (%d holding, %d waiting); for details run: %s\n",
			output.Printable(name), res.GetLock().GetHoldersTotal(), res.GetLock().GetWaitersTotal(), env.InspectCommand(name))
	}
}

// renewLease renews the lock's lease until ctx is done. It ignores errors, because the watchdog
// acts when the remaining time runs low.
func renewLease(ctx context.Context, h *holdfast.Handle, lease time.Duration) {
	ticker := time.NewTicker(lease / 3)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.Lost():
			return
		case <-ticker.C:
			attempt, cancel := context.WithTimeout(ctx, lease/3)
			_ = h.Renew(attempt)
			cancel()
		}
	}
}

// startError reports why a command could not be started, with the shell's exit codes.
func startError(name string, err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return exit.Errorf(exit.NotFound, "specify the command after --, for example: holdfast lock NAME -- ./report.sh",
			"command %q was not found", name)
	}
	return exit.Errorf(exit.NotExecutable, "check that it is executable: ls -l "+name, "command %q could not be started: %v", name, err)
}

// releaseLock releases the lock. A failure is only a warning and does not change the exit code.
func releaseLock(env *cmdutil.Env, h *holdfast.Handle, name string) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := h.Release(ctx); err != nil {
		fmt.Fprintf(env.Stderr, "warning: failed to release %s, which will expire after its TTL: %v\n", output.Printable(name), err)
	}
}

// waiveMinHold releases a lock whose command never started, so that another host can run the job
// (HF-28.2). If that fails, the minimum hold applies.
func waiveMinHold(env *cmdutil.Env, h *holdfast.Handle) {
	request := &holdfastv1.ReleaseRequest{GrantId: h.Ref().GrantID, SessionId: h.Ref().SessionID, Namespace: env.Namespace, WaiveMinHold: true}
	_, _ = cmdutil.CallWithRetry(context.Background(), env, withdrawTimeout, cmdutil.Bind((*cmdutil.Node).Release, request))
}
