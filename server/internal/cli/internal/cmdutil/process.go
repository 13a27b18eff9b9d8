package cmdutil

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
)

// CancelOnInterrupt cancels ctx on the first SIGINT or SIGTERM. A second signal kills the process.
func CancelOnInterrupt(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// ProcessMetadata returns the default metadata, such as "holdfast acquire, myhost, pid 42".
func ProcessMetadata(command string) string { return MetadataForPID(command, os.Getpid()) }

// MetadataForPID is like ProcessMetadata for another process.
func MetadataForPID(command string, pid int) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown host"
	}
	return strings.Join([]string{"holdfast " + command, strings.ToValidUTF8(host, "?"), "pid " + strconv.Itoa(pid)}, ", ")
}

// defaultGCPercent is GOGC for `server` and `bench`. Their live heap is often only a few MiB, so
// at Go's default of 100 they would collect dozens of times per second under load.
const defaultGCPercent = 400

// SetGCPercent applies defaultGCPercent unless GOGC is set in the environment.
func SetGCPercent() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(defaultGCPercent)
	}
}

// Interruptible returns a RunE function that passes run a context from CancelOnInterrupt.
func Interruptible(run func(context.Context, *cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, stop := CancelOnInterrupt(cmd.Context())
		defer stop()
		return run(ctx, cmd, args)
	}
}
