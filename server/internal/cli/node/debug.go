package node

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/awskms"
)

func newDebugCommand(env *cmdutil.Env) *cobra.Command {
	var from uint64
	key := encryption.KeySource{OpenKMS: awskms.Open}
	dump := &cobra.Command{
		Use:   "dump-log [DIR]",
		Short: "Print the Raft log of a stopped node",
		Long: `Print each Raft log entry of a stopped node with its index, term, cluster time and
commands. The data directory is not modified. Entries compacted after a snapshot are
not shown. Corrupt entries are marked, and the command then exits with 1.`,
		Example: `  holdfast debug dump-log holdfast-data/n1
  holdfast debug dump-log holdfast-data/n1 --output json | jq -c 'select(.index > 100)'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, _, err := cmdutil.NodeConfig(cmd)
			if err != nil {
				return err
			}
			if len(args) > 0 {
				node.Dir = args[0]
			}
			if node.Dir == "" {
				return exit.Usagef("name the data directory or the configuration file of a stopped node", "DIR is required without --config")
			}
			key.Location = node.Encryption.Key
			return dumpLog(cmd.Context(), env, node.Dir, key, from)
		},
	}
	dump.Flags().Uint64Var(&from, "from", 0, "first index to print")
	cmdutil.AddNodeConfigFlag(dump, "its directory and key")
	dump.Flags().String("encryption-key", "",
		"key file or awskms:// URI of an encrypted node (env: HOLDFAST_ENCRYPTION_KEY)")
	return cmdutil.Group(&cobra.Command{Use: "debug", Short: "Inspect a node's data directory"}, dump)
}

func dumpLog(ctx context.Context, env *cmdutil.Env, dir string, key encryption.KeySource, from uint64) error {
	corrupt := 0
	err := raftnode.ReadLog(ctx, dir, key, func(r raftnode.LogRecord) error {
		if r.Err != nil {
			corrupt++
		}
		if r.Index < from {
			return nil
		}
		if env.Format == output.JSON {
			return printRecordJSON(env, r)
		}
		return printRecordText(env, r)
	})
	if err != nil {
		return err
	}
	if corrupt > 0 {
		return exit.Errorf(exit.Failed, "clear the data directory and rejoin the cluster to recover from the other nodes",
			"found %d corrupt entries", corrupt)
	}
	return nil
}

func printRecordText(env *cmdutil.Env, r raftnode.LogRecord) error {
	line := fmt.Sprintf("%d  term %d  %s", r.Index, r.Term, r.Kind)
	if e := r.Entry; e != nil {
		line += fmt.Sprintf("  T=%d  version %d  %d bytes", e.Stamp, e.Version, r.Size)
	}
	if r.Err != nil {
		line += fmt.Sprintf("  CORRUPT: %v", r.Err)
	}
	lines := []string{output.Printable(line)}
	for _, m := range r.Members {
		lines = append(lines, "    "+output.Printable(m))
	}
	if r.Entry != nil {
		for i, c := range r.Entry.Commands {
			lines = append(lines, fmt.Sprintf("    %d.%d %s", r.Index, i, formatCommand(c)))
		}
	}
	_, err := fmt.Fprintln(env.Stdout, strings.Join(lines, "\n"))
	return err
}

// printRecordJSON prints a log record as one line of JSON. Commands appear as locktable structs
// tagged with their type name.
func printRecordJSON(env *cmdutil.Env, r raftnode.LogRecord) error {
	type command struct {
		Type    string          `json:"type"`
		Command lockcmd.Command `json:"command"`
	}
	out := struct {
		Index    uint64         `json:"index"`
		Term     uint64         `json:"term"`
		Kind     string         `json:"kind"`
		Bytes    int            `json:"bytes"`
		Stamp    lockcmd.Millis `json:"stamp_ms,omitempty"`
		Version  uint32         `json:"semantics_version,omitempty"`
		Members  []string       `json:"members,omitempty"`
		Commands []command      `json:"commands,omitempty"`
		Error    string         `json:"error,omitempty"`
	}{Index: r.Index, Term: r.Term, Kind: r.Kind, Bytes: r.Size, Members: r.Members}
	if r.Entry != nil {
		out.Stamp, out.Version = r.Entry.Stamp, r.Entry.Version
		for _, c := range r.Entry.Commands {
			out.Commands = append(out.Commands, command{reflect.TypeOf(c).Elem().Name(), c})
		}
	}
	if r.Err != nil {
		out.Error = r.Err.Error()
	}
	return env.PrintJSON(out)
}

// formatCommand formats a command's non-zero fields, as in "Release Session=1 Grant=17".
func formatCommand(c lockcmd.Command) string {
	v := reflect.ValueOf(c).Elem()
	return v.Type().Name() + formatFields(v)
}

func formatFields(v reflect.Value) string {
	var b strings.Builder
	for i := range v.NumField() {
		field, name := v.Field(i), v.Type().Field(i).Name
		switch {
		case field.IsZero():
		case v.Type().Field(i).Anonymous, field.Kind() == reflect.Struct:
			b.WriteString(formatFields(field))
		case field.Kind() == reflect.String:
			fmt.Fprintf(&b, " %s=%q", name, field.String())
		default:
			fmt.Fprintf(&b, " %s=%v", name, field.Interface())
		}
	}
	return b.String()
}
