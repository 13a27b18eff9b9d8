package security

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/input/textfile"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
)

func newAuditVerifyCommand(env *cmdutil.Env) *cobra.Command {
	var keyFiles, checkpointFiles []string
	var allowGaps bool
	var key auditKeyFlag
	cmd := &cobra.Command{
		Use:   "verify DIR...",
		Short: "Check audit files for tampering and gaps",
		Long: `Check that no line in a node's audit directory was modified, removed or reordered, and that
no file was added or renamed. With the directories of several nodes, also check that they
agree and that together they have the records of every committed entry. The command reads
only files, and the nodes may be running. It exits with 1 if it finds a problem or a gap.

Without --public-key, it cannot detect files that were rewritten and signed with another key.
Without --checkpoints, it cannot detect that the newest records were removed.
Encrypted files need --encryption-key only to compare the nodes' records in full.`,
		Example: `  holdfast audit verify /var/lib/holdfast/audit --public-key audit.pub
  holdfast audit verify n1/audit n2/audit n3/audit --public-key nodes.pub --checkpoints checkpoints.jsonl`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, dirs []string) error {
			trust, err := loadAuditTrust(keyFiles, checkpointFiles)
			if err != nil {
				return err
			}
			if key.source().Enabled() {
				trust.CipherOf = key.cipherOf(cmd.Context())
			}
			report, err := audit.Verify(dirs, trust)
			if err != nil {
				return err
			}
			if err := printAuditReport(env, report); err != nil {
				return err
			}
			return auditVerdict(report, allowGaps)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&keyFiles, "public-key", nil, "PEM `file` with the trusted public keys of the nodes; can be repeated")
	flags.StringArrayVar(&checkpointFiles, "checkpoints", nil, "`file` written by 'holdfast audit checkpoint'; can be repeated")
	flags.BoolVar(&allowGaps, "allow-gaps", false, "succeed even if the nodes received some entries only in a snapshot")
	key.add(cmd)
	return cmd
}

func loadAuditTrust(keyFiles, checkpointFiles []string) (trust audit.Trust, err error) {
	for _, path := range keyFiles {
		keys, err := audit.ReadPublicKeys(path)
		if err != nil {
			return trust, exit.Usagef("a node that generates its key writes audit.pub to its data directory", "--public-key: %v", err)
		}
		trust.Keys = append(trust.Keys, keys...)
	}
	for _, path := range checkpointFiles {
		var checkpoints []audit.Checkpoint
		data, err := textfile.Read(path)
		if err == nil {
			checkpoints, err = audit.ParseCheckpoints(data)
		}
		if err != nil {
			return trust, exit.Usagef("use the output of: holdfast audit checkpoint", "--checkpoints %s: %v", path, err)
		}
		trust.Checkpoints = append(trust.Checkpoints, checkpoints...)
	}
	return trust, nil
}

func printAuditReport(env *cmdutil.Env, report *audit.Report) error {
	if env.Format == output.JSON {
		return env.PrintJSON(report)
	}
	t := output.NewTable(env.Stdout, "NODE", "CATEGORY", "RECORDS", "ENTRIES", "GAPS", "LAST SIGNED", "LAST EXPORTED")
	for _, c := range report.Chains {
		var entries, exported string
		if c.Entries.From <= c.Entries.To {
			entries = fmt.Sprintf("%d-%d", c.Entries.From, c.Entries.To)
		}
		if !c.Exported.IsZero() {
			exported = c.Exported.Format(time.RFC3339)
		}
		t.Row(c.Node, c.Category, strconv.Itoa(c.Records), entries, strconv.Itoa(len(c.Gaps)), c.Signed.Format(time.RFC3339), exported)
	}
	err := t.Flush()
	for _, p := range report.Problems {
		fmt.Fprintln(env.Stdout, "FAILED:", output.Printable(p.String()))
	}
	for _, m := range report.Missing {
		fmt.Fprintf(env.Stdout, "gap: no directory has the %s records of entries %d-%d\n", m.Category, m.From, m.To)
	}
	if len(report.Problems) == 0 {
		fmt.Fprintln(env.Stdout, "no tampering found")
		for _, caveat := range report.Unproven {
			fmt.Fprintln(env.Stdout, "not proven:", caveat)
		}
	}
	return err
}

func auditVerdict(report *audit.Report, allowGaps bool) error {
	switch {
	case len(report.Problems) > 0:
		return exit.Errorf(exit.Failed, "keep the files as evidence; the other nodes have their own records of committed actions",
			"the audit log failed verification")
	case len(report.Missing) > 0 && !allowGaps:
		return exit.Errorf(exit.Failed, "add the audit directories of the other nodes, or use --allow-gaps", "the audit log has gaps")
	}
	return nil
}
