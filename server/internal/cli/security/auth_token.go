package security

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

func newTokenCommand(env *cmdutil.Env) *cobra.Command {
	cmd := cmdutil.Group(&cobra.Command{
		Use:   "token",
		Short: "Create, list and revoke API tokens",
		Long: `Create, list and revoke API tokens. In a sharded deployment, these commands cover all
clusters. A token that is created with --local in a member works only there.`,
		Example: `  holdfast auth token create billing --ttl 30d
  holdfast auth token list`,
	}, newTokenCreateCommand(env), newTokenRevokeCommand(env), &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List API tokens",
		Example: `  holdfast auth token list`,
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return listTokens(cmd.Context(), env) },
	})
	for _, sub := range cmd.Commands() {
		env.AddLocalFlag(sub)
	}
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
			return createToken(cmd.Context(), env, request)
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
			return revokeToken(cmd.Context(), env, request)
		},
	}
}

// createToken creates a token in the directory cluster, which copies it to the members, and waits for those that
// are running. The directory keeps trying the others, so nothing remains for the user to do.
func createToken(ctx context.Context, env *cmdutil.Env, request *holdfastv1.CreateTokenRequest) error {
	d, err := env.Deployment(ctx)
	if err != nil {
		return err
	}
	directory, ok := d.DirectoryCluster()
	if !ok || d.Directory.GetCluster() != directory.Name {
		return d.Err("no token was created, because the directory cluster was not reached", "for a token that works only in this cluster, add --local")
	}
	res, err := createTokenOnce(ctx, directory.Env, request)
	if err != nil {
		return err
	}
	token := res.GetToken()
	if env.Format == output.Text {
		fmt.Fprintf(env.Stderr, "created id=%s principal=token:%s expires=%s\n", token.GetId(), token.GetName(), formatTimestamp(token.GetExpireTime()))
	}
	if err := env.PrintResult(res, "%s", res.GetSecret()); err != nil {
		return err
	}
	members := slices.DeleteFunc(d.Clusters, func(c cmdutil.Cluster) bool { return c == directory })
	for _, a := range cmdutil.AskEach(members, func(c cmdutil.Cluster) (bool, error) {
		ready := slices.ContainsFunc(d.Directory.GetClusters(), func(l *holdfastv1.DirectoryCluster) bool { return l.GetName() == c.Name && l.GetReady() })
		return ready && awaitToken(ctx, c.Env, token.GetId()), nil
	}) {
		if !a.Value {
			fmt.Fprintf(env.Stderr, "warning: cluster %s may not have the token yet; the directory cluster copies it once it reaches that cluster\n", output.Printable(a.Name))
		}
	}
	return nil
}

// awaitToken reports whether a cluster lists a token within --timeout.
func awaitToken(ctx context.Context, env *cmdutil.Env, id string) bool {
	const interval = 100 * time.Millisecond
	for start := time.Now(); time.Since(start) < env.Timeout; time.Sleep(interval) {
		tokens, err := fetchTokens(ctx, env)
		if err != nil || slices.ContainsFunc(tokens, func(t *holdfastv1.ApiToken) bool { return t.GetId() == id }) {
			return err == nil
		}
	}
	return false
}

// revokeToken does not wait for the directory's copy, because a member may be cut off from it or have created the token itself.
func revokeToken(ctx context.Context, env *cmdutil.Env, request *holdfastv1.RevokeTokenRequest) error {
	d, err := env.Deployment(ctx)
	if err != nil {
		return err
	}
	answers := cmdutil.AskEach(d.Clusters, func(c cmdutil.Cluster) (*holdfastv1.RevokeTokenResponse, error) {
		return cmdutil.Invoke(ctx, c.Env, true, (*cmdutil.Node).RevokeToken, request)
	})
	if len(answers) == 1 && answers[0].Err != nil && d.Directory == nil {
		return answers[0].Err
	}
	revoked := false
	for _, a := range answers {
		switch {
		case a.Err == nil:
			revoked = true
		case apierror.Detail(a.Err).GetField() == "id": // the cluster does not know it
		case isUnauthenticated(a.Err) && env.UsesToken(ctx, request.GetId()): // the directory was faster
		default:
			d.Fail(a.Cluster, a.Err)
		}
	}
	remaining := d.Err("the token may still work in", "the directory cluster passes its revocations on to the members that it reaches; repeat the command to confirm")
	if !revoked {
		return cmp.Or(remaining, answers[0].Err)
	}
	return cmp.Or(env.PrintResult(&holdfastv1.RevokeTokenResponse{}, "revoked id=%s", request.GetId()), remaining)
}

func isUnauthenticated(err error) bool {
	return apierror.Detail(err).GetReason() == holdfastv1.ErrorReason_ERROR_REASON_UNAUTHENTICATED
}

func fetchTokens(ctx context.Context, env *cmdutil.Env) (tokens []*holdfastv1.ApiToken, err error) {
	for request := (&holdfastv1.ListTokensRequest{PageSize: cmdutil.PageSize}); ; {
		page, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ListTokens, request)
		tokens, request.PageToken = append(tokens, page.GetTokens()...), page.GetNextPageToken()
		if err != nil || request.PageToken == "" {
			return tokens, err
		}
	}
}

func listTokens(ctx context.Context, env *cmdutil.Env) error {
	d, err := env.Deployment(ctx)
	if err != nil {
		return err
	}
	answers, err := cmdutil.ReadEach(d, func(c cmdutil.Cluster) ([]*holdfastv1.ApiToken, error) { return fetchTokens(ctx, c.Env) })
	if err != nil {
		return err
	}
	byID, clusters := map[string]*holdfastv1.ApiToken{}, map[string][]string{}
	for _, a := range answers {
		for _, token := range a.Value {
			if byID[token.GetId()] == nil || a.Name == d.Directory.GetDirectory() { // a copy lacks the creator
				byID[token.GetId()] = token
			}
			clusters[token.GetId()] = append(clusters[token.GetId()], a.Name)
		}
	}
	all := &holdfastv1.ListTokensResponse{}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		all.Tokens = append(all.Tokens, byID[id])
	}
	if d.Directory == nil {
		clusters = nil
	}
	return cmp.Or(printTokens(env, all, clusters), d.ReadErr())
}

// printTokens also prints the clusters that have each token, by its ID, unless that map is nil.
func printTokens(env *cmdutil.Env, all *holdfastv1.ListTokensResponse, clusters map[string][]string) error {
	switch {
	case env.Format == output.JSON && clusters == nil:
		return output.PrintJSON(env.Stdout, all)
	case env.Format == output.JSON:
		fields, err := jsonFields(all)
		fields["clusters"] = clusters
		return cmp.Or(err, env.PrintJSON(fields))
	case len(all.GetTokens()) == 0:
		fmt.Fprintln(env.Stderr, "no tokens")
		return nil
	}
	slices.SortFunc(all.GetTokens(), func(x, y *holdfastv1.ApiToken) int {
		return cmp.Or(cmp.Compare(x.GetName(), y.GetName()), x.GetCreateTime().AsTime().Compare(y.GetCreateTime().AsTime()))
	})
	header := []string{"ID", "PRINCIPAL", "CREATED", "CREATED BY", "EXPIRES"}
	if clusters != nil {
		header = append(header, "CLUSTERS")
	}
	t := output.NewTable(env.Stdout, header...)
	for _, token := range all.GetTokens() {
		expires := formatTimestamp(token.GetExpireTime())
		if token.GetExpireTime().AsTime().Before(time.Now()) {
			expires += " (expired)"
		}
		cells := []string{
			token.GetId(), "token:" + token.GetName(), formatTimestamp(token.GetCreateTime()), token.GetCreatedBy(), expires,
			strings.Join(clusters[token.GetId()], ","),
		}
		t.Row(cells[:len(header)]...)
	}
	return t.Flush()
}
