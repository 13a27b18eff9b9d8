package security

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

func newTokenCommand(env *cmdutil.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list and revoke API tokens",
		Example: `  holdfast auth token create billing --ttl 30d
  holdfast auth token list`,
	}
	cmdutil.HelpOnly(cmd)
	cmd.AddCommand(newTokenCreateCommand(env), newTokenRevokeCommand(env), &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List API tokens",
		Example: `  holdfast auth token list`,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return listTokens(cmd.Context(), env) },
	})
	return cmd
}

func newTokenCreateCommand(env *cmdutil.Env) *cobra.Command {
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an API token",
		Long: `Create a token for the principal token:NAME and print it to stdout. It cannot be shown
again. The principal has no access until a role in the policy lists it.

To rotate a token, create another with the same name, deliver it, and revoke the old one.
Clients keep their sessions and locks.`,
		Example: `  (umask 077; holdfast auth token create billing --ttl 30d > billing.token)`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("ttl") && ttl <= 0 {
				return exit.Usagef("every token expires; the maximum is 3650d", "--ttl must be positive")
			}
			request := &holdfastv1.CreateTokenRequest{Name: args[0], Ttl: cmdutil.OptionalDuration(ttl)}
			res, err := cmdutil.Invoke(cmd.Context(), env, false, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.CreateTokenResponse, error) {
				return n.Auth().CreateToken(ctx, request)
			})
			if err != nil {
				return err
			}
			if token := res.GetToken(); env.Format == output.Text {
				fmt.Fprintf(env.Stderr, "created id=%s principal=token:%s expires=%s\n",
					token.GetId(), token.GetName(), formatTimestamp(token.GetExpireTime()))
			}
			return env.PrintResult(res, "%s", res.GetSecret())
		},
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "lifetime of the token (default: 90d)")
	return cmd
}

func newTokenRevokeCommand(env *cmdutil.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke ID",
		Short: "Revoke an API token",
		Long: `Revoke a token by the ID that 'list' shows, which is also its middle part: hft_ID_SECRET.
Its sessions keep their locks until they expire, or can be renewed with another token of
the same name. To end them now, also run 'holdfast revoke principal'.`,
		Example: `  holdfast auth token revoke 5f0c2a9e41d7b368`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &holdfastv1.RevokeTokenRequest{Id: args[0]}
			if id, ok := authn.TokenID(args[0]); ok { // keep a pasted secret out of errors and the audit log
				request.Id = id
			}
			res, err := cmdutil.Invoke(cmd.Context(), env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.RevokeTokenResponse, error) {
				return n.Auth().RevokeToken(ctx, request)
			})
			if err != nil {
				return err
			}
			return env.PrintResult(res, "revoked id=%s", request.GetId())
		},
	}
}

func listTokens(ctx context.Context, env *cmdutil.Env) error {
	request, all := &holdfastv1.ListTokensRequest{PageSize: cmdutil.PageSize}, &holdfastv1.ListTokensResponse{}
	for {
		page, err := cmdutil.Invoke(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.ListTokensResponse, error) {
			return n.Auth().ListTokens(ctx, request)
		})
		if err != nil {
			return err
		}
		all.Tokens = append(all.Tokens, page.GetTokens()...)
		request.PageToken = page.GetNextPageToken()
		if request.PageToken == "" {
			break
		}
	}
	if env.Format == output.JSON {
		return output.PrintJSON(env.Stdout, all)
	}
	if len(all.GetTokens()) == 0 {
		fmt.Fprintln(env.Stderr, "no tokens")
		return nil
	}
	slices.SortFunc(all.GetTokens(), func(x, y *holdfastv1.ApiToken) int {
		return cmp.Or(cmp.Compare(x.GetName(), y.GetName()), x.GetCreateTime().AsTime().Compare(y.GetCreateTime().AsTime()))
	})
	t := output.NewTable(env.Stdout, "ID", "PRINCIPAL", "CREATED", "CREATED BY", "EXPIRES")
	for _, token := range all.GetTokens() {
		expires := formatTimestamp(token.GetExpireTime())
		if token.GetExpireTime().AsTime().Before(time.Now()) {
			expires += " (expired)"
		}
		t.Row(token.GetId(), "token:"+token.GetName(), formatTimestamp(token.GetCreateTime()), token.GetCreatedBy(), expires)
	}
	return t.Flush()
}
