package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

const (
	auditPageSize = 1000
	// maxAuditDetails is the number of characters of a record's details that a table shows.
	maxAuditDetails = 100
)

func newAuditCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "audit",
		Short: "Read and verify the audit log",
		Long: `Every node with authentication records administrative actions, denied requests, and
operations on the locks that the policy selects. See docs/guides/audit.md.`,
		Example: `  holdfast audit list
  holdfast audit verify /var/lib/holdfast/audit --public-key audit.pub`,
	}, newAuditListCommand(env), newAuditCheckpointCommand(env), newAuditVerifyCommand(env), newAuditExportCommand(env))
}

func newAuditListCommand(env *cmdutil.Env) *cobra.Command {
	req := &holdfastv1.ListAuditRecordsRequest{}
	var limit uint32
	var all bool
	cmd := &cobra.Command{
		Use:   "list [admin|denials|locks]",
		Short: "List audit records, newest first",
		Long: `List the records of one category (default: admin) from the first node that responds.
Failed authentications and denied reads are recorded only by the node that rejected them.
All namespaces are listed unless --namespace is on the command line. With --output json,
each record is printed in full on its own line.`,
		Example: `  holdfast audit list --action policy
  holdfast audit list --target "role on-call"
  holdfast audit list denials --since 1h
  holdfast audit list locks --prefix payments --principal token:billing`,
		ValidArgs: []string{"admin", "denials", "locks"},
		Args:      cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if limit == 0 {
				return exit.Usagef("for example --limit 1000", "--limit must be at least 1")
			}
			if err := cmdutil.CheckSubjects("--principal", req.Principal); err != nil {
				return err
			}
			if req.Principal != "" && !cmdutil.IsPrincipal(req.Principal) {
				return exit.Usagef("for example --principal token:billing", "--principal must name a principal")
			}
			if cmd.Flags().Changed("namespace") && !all { // HOLDFAST_NAMESPACE would silently hide records
				req.Namespace = env.Namespace
			}
			req.Category = strings.Join(args, "")
			return listAuditRecords(cmd.Context(), env, req, limit)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&req.Principal, "principal", "", "only records of this principal")
	flags.StringVar(&req.Action, "action", "", "only this action, such as token.create, or group of actions, such as token")
	flags.StringVar(&req.Result, "result", "", "only this result, such as granted")
	flags.StringVar(&req.Target, "target", "", "only records with this text in a target, such as the name of a role, token or lock")
	flags.StringVar(&req.Prefix, "prefix", "", "only locks at or below this name")
	flags.Func("since", "only records from this `time` on, in RFC 3339 or as an age such as 2h", cmdutil.SetTime(&req.StartTime))
	flags.Func("until", "only records before this `time`, in the same form", cmdutil.SetTime(&req.EndTime))
	flags.Uint32Var(&limit, "limit", 100, "maximum number of records")
	cmdutil.AddAllNamespacesFlag(cmd, &all)
	return cmd
}

func listAuditRecords(ctx context.Context, env *cmdutil.Env, req *holdfastv1.ListAuditRecordsRequest, limit uint32) error {
	ctx, stop := cmdutil.CancelOnInterrupt(ctx)
	defer stop()
	opts := holdfast.CallOptions{Idempotent: true}
	t, found := output.NewTable(env.Stdout, "TIME", "PRINCIPAL", "ACTION", "RESULT", "NAMESPACE", "LOCKS", "DETAILS"), false
	for more := true; more; more = limit > 0 && req.PageToken != "" {
		req.PageSize = min(limit, auditPageSize)
		var responder *cmdutil.Node
		page, err := cmdutil.CallWithin(ctx, env, env.Timeout, opts, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.ListAuditRecordsResponse, error) {
			responder = n
			return n.ListAuditRecords(ctx, req)
		})
		if err != nil {
			return err
		}
		opts.Only = &responder.Node // only it accepts the page token
		req.PageToken, limit = page.GetNextPageToken(), limit-min(limit, uint32(len(page.GetRecords())))
		for _, r := range page.GetRecords() {
			if env.Format != output.JSON {
				found = true
				t.Row(auditRow(r)...)
			} else if err := output.PrintJSON(env.Stdout, r); err != nil {
				return err
			}
		}
	}
	if req.PageToken != "" {
		fmt.Fprintln(env.Stderr, "stopped at --limit; there may be older records")
	}
	if env.Format == output.JSON {
		return nil
	}
	if !found && req.Category == "" {
		fmt.Fprintln(env.Stderr, "no admin records match; also try 'audit list locks' and 'audit list denials'")
	}
	return t.Flush()
}

func auditRow(r *holdfastv1.AuditRecord) []string {
	var locks, details []string
	for _, l := range r.GetLocks() {
		amount := l.GetMode()
		if l.GetTake() > 0 {
			amount = output.Amount(&holdfastv1.Claim{Take: l.GetTake()})
		}
		locks = append(locks, strings.TrimSpace(l.GetName()+" "+amount))
	}
	add := func(present bool, format string, value any) {
		if present {
			details = append(details, fmt.Sprintf(format, value))
		}
	}
	targets := cmp.Or(strings.Join(r.GetTargets(), ", "), r.GetTarget()) // an older node sends only the latter
	add(targets != "", "%s", targets)
	add(r.GetFencingToken() != 0, "token=%d", r.GetFencingToken())
	add(r.GetRemote() != "", "from=%s", r.GetRemote())
	add(r.GetCount() > 1, "count=%d", r.GetCount())
	add(r.GetReason() != "", "%q", r.GetReason())
	if extra, err := output.MarshalJSON(r.GetDetails()); err == nil && r.GetDetails() != nil {
		text := []rune(string(extra))
		if len(text) > maxAuditDetails {
			text = append(text[:maxAuditDetails], []rune("...")...)
		}
		details = append(details, string(text))
	}
	return []string{formatTimestamp(r.GetTime()), r.GetPrincipal(), r.GetAction(), r.GetResult(), r.GetNamespace(),
		strings.Join(locks, ", "), strings.Join(details, " ")}
}

func newAuditCheckpointCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "checkpoint",
		Short: "Export signed checkpoints of the audit log",
		Long: `Print the latest checkpoints of every node in --endpoints as JSON Lines. Store them where
the nodes cannot change them. 'holdfast audit verify' then detects if a log was truncated
or rewritten up to this point. If a node fails, the other nodes' checkpoints are still printed.`,
		Example: `  holdfast audit checkpoint >> checkpoints.jsonl`,
		Args:    cobra.NoArgs,
		RunE: cmdutil.Interruptible(func(ctx context.Context, _ *cobra.Command, _ []string) error {
			nodes, err := env.Nodes()
			if err != nil {
				return err
			}
			var failure error
			for _, node := range nodes {
				opts := holdfast.CallOptions{Idempotent: true, Only: &node.Node}
				res, err := cmdutil.CallWithin(ctx, env, env.Timeout, opts, cmdutil.Bind((*cmdutil.Node).GetAuditCheckpoints, &holdfastv1.GetAuditCheckpointsRequest{}))
				if errors.Is(err, context.Canceled) {
					return err
				}
				if err != nil {
					fmt.Fprintf(env.Stderr, "no checkpoints from %s\n", node.URL())
					failure = err
				}
				for _, checkpoint := range res.GetCheckpoints() {
					fmt.Fprintln(env.Stdout, output.Printable(checkpoint))
				}
			}
			return failure
		}),
	}
}
