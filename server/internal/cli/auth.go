package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

func newAuthCommand(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "auth",
		Short: "Inspect your access and manage API tokens",
		Example: `  holdfast auth whoami
  holdfast auth can-i lock invoices/42
  holdfast auth token create billing`,
	}
	helpOnly(cmd)
	cmd.AddCommand(newWhoAmICommand(a), newCanICommand(a), newTokenCommand(a), newGenerateAdminTokenCommand(a))
	return cmd
}

func newWhoAmICommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "whoami",
		Short:   "Show your principal, groups and roles",
		Example: `  holdfast auth whoami --auth-token-file billing.token`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			res, err := invoke(cmd.Context(), a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.WhoAmIResponse, error) {
				return n.auth().WhoAmI(ctx, &holdfastv1.WhoAmIRequest{})
			})
			if err != nil {
				return err
			}
			if a.auth.origin != "" && a.tls.certFile != "" {
				fmt.Fprintf(a.stderr, "warning: the token from %s takes precedence over the client certificate\n", a.auth.origin)
			}
			if a.format == outputJSON || res.GetPrincipal() == "" {
				return a.printResult(res, "anonymous: authentication is disabled, so every action is allowed")
			}
			return printIdentity(a.stdout, res)
		},
	}
}

func printIdentity(w io.Writer, res *holdfastv1.WhoAmIResponse) error {
	t := newTable(w, "principal:", res.GetPrincipal())
	t.row("groups:", strings.Join(res.GetGroups(), ", "))
	t.row("method:", res.GetMethod())
	t.row("expires:", cmp.Or(formatTimestamp(res.GetExpireTime()), "never"))
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if len(res.GetRoles()) == 0 {
		fmt.Fprintln(w, "no roles")
		return nil
	}
	t = newTable(w, "ROLE", "ACTIONS", "NAMESPACE", "PREFIX")
	for _, role := range res.GetRoles() {
		for _, rule := range role.GetRules() {
			t.row(role.GetName(), strings.Join(rule.GetActions(), ","), rule.GetNamespace(), rule.GetPrefix())
		}
	}
	return t.flush()
}

// formatTimestamp returns "" for nil.
func formatTimestamp(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Format(time.RFC3339)
}

func newCanICommand(a *app) *cobra.Command {
	request := &holdfastv1.CheckAccessRequest{}
	cmd := &cobra.Command{
		Use:   "can-i ACTION [NAME]",
		Short: "Check whether an action is allowed",
		Long: `Print 'yes' and exit with 0 if the action is allowed, or print 'no' and exit with 1.

The actions lock, read and revoke apply to NAME, or to the whole namespace if NAME is
omitted. The actions monitor, operate, audit and admin apply to the cluster.`,
		Example: `  holdfast auth can-i lock invoices/42 --namespace billing
  holdfast auth can-i operate --as oidc:corp:deploy --as-group group:corp:sre`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Action, request.Name = args[0], strings.Join(args[1:], "")
			if !isPrincipal(request.GetPrincipal()) && (cmd.Flags().Changed("as") || len(request.GetGroups()) > 0) {
				return usageError("for example --as token:billing", "--as must name a principal")
			}
			for _, group := range request.GetGroups() {
				if !strings.Contains(group, ":") {
					return usageError("for example --as-group group:corp:sre", "--as-group must name a group")
				}
			}
			switch action, ok := policy.ParseAction(args[0]); {
			case !ok:
				return usageError("use "+policy.ActionNames, "unknown action %q", args[0])
			case !action.IsCluster():
				request.Namespace = a.namespace
			case len(args) > 1:
				return usageError("omit NAME", "%s applies to the whole cluster", action)
			}
			return a.checkAccess(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&request.Principal, "as", "", "check this `principal` instead of your own; requires the admin action")
	cmd.Flags().StringArrayVar(&request.Groups, "as-group", nil, "`group` to assume for --as; can be repeated")
	return cmd
}

// isPrincipal reports whether s has the form KIND:NAME. A bare name or a group would silently match nothing.
func isPrincipal(s string) bool { return strings.Contains(s, ":") && !strings.HasPrefix(s, "group:") }

func (a *app) checkAccess(ctx context.Context, request *holdfastv1.CheckAccessRequest) error {
	res, err := invoke(ctx, a, true, func(ctx context.Context, n *nodeClient) (*holdfastv1.CheckAccessResponse, error) {
		return n.auth().CheckAccess(ctx, request)
	})
	switch {
	case err != nil:
		return err
	case res.GetAllowed():
		return a.printResult(res, "yes")
	case a.format == outputJSON:
		fmt.Fprintln(a.stdout, `{"allowed":false}`) // protojson would omit the field
	default:
		fmt.Fprintln(a.stdout, "no")
	}
	return exitWith(exitFailed)
}

func newGenerateAdminTokenCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "generate-admin-token [FILE]",
		Short: "Generate a token for the server's --admin-token-file",
		Long: `Write a random token to FILE, which only you can read, or to stdout. FILE must not exist.
The command does not contact a cluster. A node accepts the token as the principal
system:admin once its --admin-token-file contains it.`,
		Example: `  holdfast auth generate-admin-token admin.token`,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				_, err := fmt.Fprintln(a.stdout, authn.GenerateAdminToken())
				return err
			}
			file, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if errors.Is(err, fs.ErrExist) {
				return exitErrorf(exitFailed, "to replace the token, generate a new file and rename it", "%s already exists", args[0])
			} else if err != nil {
				return err
			}
			_, err = fmt.Fprintln(file, authn.GenerateAdminToken())
			return errors.Join(err, file.Close())
		},
	}
}
