package security

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const rotationPollInterval = 250 * time.Millisecond

func newEncryptionCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{Use: "encryption", Short: "Manage the keys for encryption at rest"},
		newKeygenCommand(env), newEncryptionStatusCommand(env), newRotateCommand(env))
}

func newKeygenCommand(env *cmdutil.Env) *cobra.Command {
	var add bool
	cmd := &cobra.Command{
		Use: "keygen FILE", Short: "Generate a key file for --encryption-key", Args: cobra.ExactArgs(1),
		Long: `Write a new wrapping key to FILE, which only its owner can read. Store it on a different
volume than the data directory, and keep a copy: the data cannot be recovered without it.

With --add, the key is inserted before the keys of an existing file, and the next
'holdfast encryption rotate' switches to it. Existing keys are never overwritten.`,
		Example: `  holdfast encryption keygen /etc/holdfast/encryption.key
  holdfast encryption keygen --add /etc/holdfast/encryption.key`,
		RunE: func(_ *cobra.Command, args []string) error {
			write := encryption.CreateKeyFile
			if add {
				write = encryption.PrependKey
			}
			id, err := write(args[0])
			if errors.Is(err, fs.ErrExist) && !add {
				return exit.Usagef("to prepare a rotation, use --add", "%s already exists", args[0])
			}
			if err != nil {
				return err
			}
			if env.Format == output.JSON {
				return env.PrintJSON(map[string]string{"key": id, "file": args[0]})
			}
			fmt.Fprintf(env.Stdout, "wrote key %s to %s\n", id, output.Printable(args[0]))
			return nil
		},
	}
	cmd.Flags().BoolVar(&add, "add", false, "add the key to an existing key file, as its first key")
	return cmd
}

func newEncryptionStatusCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the keys that each node uses", Args: cobra.NoArgs,
		Long: `Show each member's wrapping key and data keys, and which wrapping keys no member needs.
Exits with 1 if a member is unreachable, or if its key file lacks the key that it needs.`,
		Example: `  holdfast encryption status`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := encryptionStatus(cmd.Context(), env)
			if err != nil {
				return err
			}
			return reportEncryption(env, status)
		},
	}
}

func encryptionStatus(ctx context.Context, env *cmdutil.Env) (*holdfastv1.EncryptionStatus, error) {
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetEncryptionStatus, &holdfastv1.GetEncryptionStatusRequest{})
	return res.GetStatus(), err
}

func newRotateCommand(env *cmdutil.Env) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use: "rotate", Short: "Rotate the keys of all nodes without a restart", Args: cobra.NoArgs,
		Long: `Make every member generate a new data key, and wrap its data keys with the first key
in its key file. To change the wrapping key, first put the new key or KMS URI at the top
of each node's key file. Keep the old key until this command reports it as unused.

Each member then takes a snapshot and deletes its old data keys. The command exits with 1
if a member fails, or has not finished within --wait. It is safe to repeat.`,
		Example: `  holdfast encryption rotate`,
		RunE:    func(cmd *cobra.Command, _ []string) error { return rotateKeys(cmd.Context(), env, wait) },
	}
	cmd.Flags().DurationVar(&wait, "wait", 2*time.Minute, "maximum time to wait until the old data keys are retired; 0 does not wait")
	return cmd
}

func rotateKeys(ctx context.Context, env *cmdutil.Env, wait time.Duration) error {
	if wait < 0 {
		return exit.Usagef("use 0 to return immediately", "--wait %s: must not be negative", wait)
	}
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).RotateEncryptionKeys, &holdfastv1.RotateEncryptionKeysRequest{})
	status, deadline := res.GetStatus(), time.Now().Add(wait)
	for err == nil && !status.GetRotationComplete() && !hasMemberError(status) && time.Now().Before(deadline) {
		time.Sleep(rotationPollInterval)
		status, err = encryptionStatus(ctx, env)
	}
	if err == nil {
		err = reportEncryption(env, status)
	}
	if err == nil && wait > 0 && !status.GetRotationComplete() {
		return exit.Errorf(exit.Failed, "the nodes keep trying; see their logs and holdfast encryption status",
			"the old data keys were not retired within %s", wait)
	}
	return err
}

func hasMemberError(status *holdfastv1.EncryptionStatus) bool {
	return slices.ContainsFunc(status.GetMembers(), func(m *holdfastv1.MemberEncryption) bool { return m.GetError() != "" })
}

// reportEncryption prints status, and returns an error if a member has one.
func reportEncryption(env *cmdutil.Env, status *holdfastv1.EncryptionStatus) error {
	if err := printEncryption(env, status); err != nil || !hasMemberError(status) {
		return err
	}
	return exit.Errorf(exit.Failed, "keep all keys, fix the cause and repeat the command", "some members reported an error")
}

func printEncryption(env *cmdutil.Env, status *holdfastv1.EncryptionStatus) error {
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, status)
	}
	t := output.NewTable(env.Stdout, "NODE", "WRAPPING KEY", "DATA KEY", "ROTATED", "STATE")
	for _, m := range status.GetMembers() {
		if m.GetWrappingKey() == "" {
			t.Row(m.GetNodeId(), "-", "-", "-", encryptionState(m))
			continue
		}
		t.Row(m.GetNodeId(), m.GetWrappingKey(), m.GetDataKey(), m.GetRotateTime().AsTime().Format(time.RFC3339), encryptionState(m))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if !status.GetRotationComplete() {
		fmt.Fprintln(env.Stdout, "\nnot all members are confirmed to be up to date; do not destroy any key yet")
	}
	for _, id := range status.GetUnusedKeys() {
		fmt.Fprintf(env.Stdout, "\nkey %s is unused: remove it from the key files, and destroy it once no backup needs it\n", output.Printable(id))
	}
	return nil
}

func encryptionState(m *holdfastv1.MemberEncryption) string {
	switch {
	case m.GetError() != "":
		return "error: " + m.GetError()
	case m.GetWrappingKey() == "":
		return "not encrypted"
	case slices.Index(m.GetConfiguredKeys(), m.GetWrappingKey()) > 0:
		return "rotate to switch to " + m.GetConfiguredKeys()[0]
	case len(m.GetOldDataKeys()) > 0:
		return "retiring old data keys"
	}
	return "up to date"
}
