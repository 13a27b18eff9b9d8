package serve

import (
	"cmp"
	"net/http"
	"slices"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/console"
)

// withConsole serves the web console next to the API. Its files need no credential and no cluster
// (HF-21.1), but count toward the memory budget like any response.
func (s *Server) withConsole(api http.Handler) http.Handler {
	if !s.config.Console.Enabled {
		return api
	}
	if missing := console.Missing(); missing != "" {
		s.log.Info(missing)
	}
	var origins []string
	if oidc := s.config.oidcSignIn(); oidc != nil {
		origins = s.config.Console.OIDC.AllOrigins(oidc.GetIssuer())
	}
	pages := console.NewHandler(origins)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !console.Handles(r) {
			api.ServeHTTP(w, r)
			return
		}
		meter := s.budget.Meter(w, r)
		defer meter.Close()
		pages.ServeHTTP(meter.Writer(), r)
	})
}

// oidcSignIn returns nil unless users can sign in to the console with OIDC (HF-21.3).
func (c Config) oidcSignIn() *v1.OidcSignIn {
	client := c.Console.OIDC
	provider, found := c.Auth.Provider(client.Provider)
	if !found || !c.Authenticate {
		return nil
	}
	id, scopes := cmp.Or(client.ClientID, provider.Audience), client.Scopes
	if !slices.Contains(scopes, "openid") {
		scopes = append([]string{"openid"}, scopes...)
	}
	return &v1.OidcSignIn{
		Provider: provider.Name, Issuer: provider.Issuer, ClientId: id, Scopes: scopes, UseAccessToken: id != provider.Audience,
	}
}
