package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

func newAuthCommand(env *cmdutil.Env) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use:   "auth",
		Short: "Inspect your access and manage API tokens",
		Example: `  holdfast auth whoami
  holdfast auth can-i lock invoices/42
  holdfast auth token create billing`,
	}, newWhoAmICommand(env), newCanICommand(env), newTokenCommand(env), newGenerateAdminTokenCommand(env))
}

func newWhoAmICommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "whoami",
		Short:   "Show your principal, groups and roles",
		Example: `  holdfast auth whoami --auth-token-file billing.token`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, answers, err := askAboutAccess(cmd.Context(), env, cmdutil.Bind((*cmdutil.Node).WhoAmI, &holdfastv1.WhoAmIRequest{}))
			if err != nil {
				return err
			}
			if origin, ok := env.TokenOverridesCertificate(); ok {
				fmt.Fprintf(env.Stderr, "warning: the token from %s takes precedence over the client certificate\n", origin)
			}
			return cmp.Or(printIdentities(env, answers), d.ReadErr())
		},
	}
	env.AddLocalFlag(cmd)
	return cmd
}

// askAboutAccess asks every cluster. Most callers may not list the clusters, and must still be able to check their
// credential, so they get the answer of one with a note.
func askAboutAccess[T any](ctx context.Context, env *cmdutil.Env, ask func(context.Context, *cmdutil.Node) (T, error)) (*cmdutil.Deployment, []cmdutil.Answer[T], error) {
	d, err := env.Deployment(ctx)
	if err != nil {
		return nil, nil, err
	}
	if d.Hidden {
		d = &cmdutil.Deployment{Clusters: d.Clusters}
		fmt.Fprintln(env.Stderr, "note: this covers one cluster of a sharded deployment; check a namespace in any of them with: holdfast auth can-i lock NAME --namespace NAMESPACE")
	}
	answers, err := cmdutil.ReadEach(d, func(c cmdutil.Cluster) (T, error) { return cmdutil.InvokeFunc(ctx, c.Env, true, ask) })
	return d, answers, err
}

func printIdentities(env *cmdutil.Env, answers []cmdutil.Answer[*holdfastv1.WhoAmIResponse]) error {
	if env.Format == output.JSON {
		return printAnswersJSON(env.Stdout, answers)
	}
	for i, a := range answers {
		if i > 0 {
			fmt.Fprintln(env.Stdout)
		}
		if a.Name != "" {
			fmt.Fprintln(env.Stdout, "# cluster", output.Printable(a.Name))
		}
		if a.Value.GetPrincipal() == "" {
			fmt.Fprintln(env.Stdout, "anonymous: authentication is disabled, so every action is allowed")
		} else if err := printIdentity(env.Stdout, a.Value); err != nil {
			return err
		}
	}
	return nil
}

func printIdentity(w io.Writer, res *holdfastv1.WhoAmIResponse) error {
	t := output.NewTable(w, "principal:", res.GetPrincipal())
	t.Row("groups:", strings.Join(res.GetGroups(), ", "))
	t.Row("method:", res.GetMethod())
	t.Row("expires:", cmp.Or(formatTimestamp(res.GetExpireTime()), "never"))
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if len(res.GetRoles()) == 0 {
		fmt.Fprintln(w, "no roles")
		return nil
	}
	t = output.NewTable(w, "ROLE", "ACTIONS", "NAMESPACE", "PREFIX")
	for _, role := range res.GetRoles() {
		for _, rule := range role.GetRules() {
			t.Row(role.GetName(), strings.Join(rule.GetActions(), ","), rule.GetNamespace(), rule.GetPrefix())
		}
	}
	return t.Flush()
}

// formatTimestamp returns "" for nil.
func formatTimestamp(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().Format(time.RFC3339)
}

func newCanICommand(env *cmdutil.Env) *cobra.Command {
	request := &holdfastv1.CheckAccessRequest{}
	cmd := &cobra.Command{
		Use:   "can-i ACTION [NAME]",
		Short: "Check whether an action is allowed",
		Long: `Print 'yes' and exit with 0 if the action is allowed, or print 'no' and exit with 1.

The actions lock, read and revoke apply to NAME, or to the whole namespace if NAME is
omitted. The actions monitor, operate, audit and admin apply to the cluster. In a sharded
deployment, the command asks every cluster about them, and lists the answers if they differ.`,
		Example: `  holdfast auth can-i lock invoices/42 --namespace billing
  holdfast auth can-i operate --as oidc:corp:deploy --as-group group:corp:sre`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Action, request.Name = args[0], strings.Join(args[1:], "")
			if err := cmp.Or(cmdutil.CheckSubjects("--as", request.GetPrincipal()), cmdutil.CheckSubjects("--as-group", request.GetGroups()...)); err != nil {
				return err
			}
			if !cmdutil.IsPrincipal(request.GetPrincipal()) && (cmd.Flags().Changed("as") || len(request.GetGroups()) > 0) {
				return exit.Usagef("for example --as token:billing", "--as must name a principal")
			}
			for _, group := range request.GetGroups() {
				if !strings.Contains(group, ":") {
					return exit.Usagef("for example --as-group group:corp:sre", "--as-group must name a group")
				}
			}
			switch action, ok := policy.ParseAction(args[0]); {
			case !ok:
				return exit.Usagef("use "+policy.ActionNames, "unknown action %q", args[0])
			case !action.IsCluster():
				request.Namespace = env.Namespace
			case len(args) > 1:
				return exit.Usagef("omit NAME", "%s applies to the whole cluster", action)
			}
			return checkAccess(cmd.Context(), env, request)
		},
	}
	cmd.Flags().StringVar(&request.Principal, "as", "", "check this `principal` instead of your own; requires the admin action")
	cmd.Flags().StringArrayVar(&request.Groups, "as-group", nil, "`group` to assume for --as; can be repeated")
	env.AddLocalFlag(cmd)
	return cmd
}

func checkAccess(ctx context.Context, env *cmdutil.Env, request *holdfastv1.CheckAccessRequest) error {
	ask := cmdutil.Bind((*cmdutil.Node).CheckAccess, request)
	if action, _ := policy.ParseAction(request.GetAction()); !action.IsCluster() { // the call is redirected to the home
		res, err := cmdutil.InvokeFunc(ctx, env, true, ask)
		if err != nil {
			return err
		}
		return printAccess(env, res)
	}
	d, answers, err := askAboutAccess(ctx, env, ask)
	if err != nil {
		return err
	}
	if err := d.ReadErr(); err != nil {
		return err
	}
	if !slices.ContainsFunc(answers, func(a cmdutil.Answer[*holdfastv1.CheckAccessResponse]) bool {
		return a.Value.GetAllowed() != answers[0].Value.GetAllowed()
	}) {
		return printAccess(env, answers[0].Value)
	}
	for _, a := range answers {
		if a.Value.GetAllowed() {
			d.Remain("%s: yes, by role %s", a.Cluster, a.Value.GetRole())
		} else {
			d.Remain("%s: no", a.Cluster)
		}
	}
	return d.Err("the answer depends on the cluster", "to ask only the cluster at --endpoints, add --local")
}

func printAccess(env *cmdutil.Env, res *holdfastv1.CheckAccessResponse) error {
	switch {
	case res.GetAllowed():
		return env.PrintResult(res, "yes")
	case env.Format == output.JSON:
		fmt.Fprintln(env.Stdout, `{"allowed":false}`) // protojson would omit the field
	default:
		fmt.Fprintln(env.Stdout, "no")
	}
	return exit.With(exit.Failed)
}

func newGenerateAdminTokenCommand(env *cmdutil.Env) *cobra.Command {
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
				_, err := fmt.Fprintln(env.Stdout, authn.GenerateAdminToken())
				return err
			}
			file, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if errors.Is(err, fs.ErrExist) {
				return exit.Errorf(exit.Failed, "to replace the token, generate a new file and rename it", "%s already exists", args[0])
			} else if err != nil {
				return err
			}
			_, err = fmt.Fprintln(file, authn.GenerateAdminToken())
			return errors.Join(err, file.Close())
		},
	}
}
