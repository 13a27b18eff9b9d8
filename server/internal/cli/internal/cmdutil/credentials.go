package cmdutil

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

const envTokenCommand = "HOLDFAST_AUTH_TOKEN_COMMAND"

const noCredentialsHint = "set HOLDFAST_AUTH_TOKEN, or use --auth-token-file, --auth-token-command or --cert"

// authFlags selects the bearer token (HF-14.9). No flag takes the token itself, because other users
// can read a process's command line.
type authFlags struct {
	file, command string
	insecure      bool
	trustedHosts  []string

	source credentials.TokenSource // nil until loaded, and if there is no token
	origin string                  // the flag or variable that source comes from
	runner *tokenRunner            // nil unless source runs a command
}

func (f *authFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.file, "auth-token-file", "",
		"`file` with the auth token, reread when it changes (env: HOLDFAST_AUTH_TOKEN_FILE, or HOLDFAST_AUTH_TOKEN for the value)")
	flags.StringVar(&f.command, "auth-token-command", "",
		"shell `command` that prints the auth token, rerun before the token expires (env: "+envTokenCommand+")")
	flags.BoolVar(&f.insecure, "insecure-auth", false, "allow sending the auth token to http endpoints on other machines")
	flags.StringSliceVar(&f.trustedHosts, "trusted-hosts", credentials.TrustedHostsFromEnv(),
		"`hosts` of other clusters to follow a namespace to, such as *.example.com (env: "+credentials.EnvTrustedHosts+")")
}

// selected returns the flag or else the variable that provides the token, and its value.
func (f *authFlags) selected() (origin, value string, err error) {
	type setting struct{ name, value string }
	env := func(name string) setting { return setting{name, os.Getenv(name)} }
	settings := []setting{{"--auth-token-file", f.file}, {"--auth-token-command", f.command}}
	if f.file == "" && f.command == "" {
		settings = []setting{env(credentials.EnvToken), env(credentials.EnvTokenFile), env(envTokenCommand)}
	}
	for _, s := range settings {
		if s.value == "" {
			continue
		}
		if origin != "" {
			return "", "", exit.Usagef("use one source for the auth token", "%s and %s are both set", origin, s.name)
		}
		origin, value = s.name, s.value
	}
	return origin, value, nil
}

// load returns the token source that all clients of this process share, or nil if there is none.
func (f *authFlags) load(endpoints []string, stderr io.Writer) (credentials.TokenSource, error) {
	origin, value, err := f.selected()
	if err != nil || origin == "" {
		return nil, err
	}
	for _, e := range endpoints {
		if !f.insecure && !credentials.Confidential(e) {
			return nil, exit.Usagef("use https://, or --insecure-auth if the network encrypts the traffic",
				"endpoint %s would receive the token from %s in plaintext", e, origin)
		}
	}
	if f.source != nil {
		return f.source, nil
	}
	f.origin = origin
	switch origin {
	case credentials.EnvToken:
		if value, err = parse.Secret(value); err == nil {
			f.source, err = credentials.Static(value)
		}
	case credentials.EnvTokenFile, "--auth-token-file":
		f.source, err = tokenFile(value)
	default:
		f.runner, f.source = newTokenRunner(value, stderr)
	}
	if err != nil {
		return nil, exit.Usagef("", "%s: %v", origin, err)
	}
	return f.source, nil
}

// tokenFile is like credentials.File, but refuses slips in the path and in the token that the file has now.
func tokenFile(path string) (credentials.TokenSource, error) {
	if err := parse.Path(path); err != nil {
		return nil, err
	}
	source, err := credentials.File(path)
	if err != nil {
		return nil, err
	}
	token, err := source.Token(context.Background())
	if err := cmp.Or(err, parse.Text(token)); err != nil {
		return nil, fmt.Errorf("the token in %s %w", path, err)
	}
	return source, nil
}

func (f *authFlags) close() {
	if f.runner != nil {
		f.runner.stop()
	}
}

// TokenOverridesCertificate reports whether the calls so far had both a token and a client certificate.
// origin is the flag or variable that provided the token.
func (env *Env) TokenOverridesCertificate() (origin string, ok bool) {
	return env.auth.origin, env.auth.origin != "" && env.tls.certFile != ""
}

// UsesToken reports whether the calls so far were made with the API token that has this ID.
func (env *Env) UsesToken(ctx context.Context, id string) bool {
	if env.auth.source == nil {
		return false
	}
	token, err := env.auth.source.Token(ctx)
	own, ok := authn.TokenID(token)
	return err == nil && ok && own == id
}

// improveAuthHint tells the user which credential was rejected, which the server cannot know.
func (env *Env) improveAuthHint(err error) error {
	e := exit.From(err)
	switch {
	case e.Reason == "PERMISSION_DENIED":
		e.Hint = exit.DeniedHint
	case e.Reason != "UNAUTHENTICATED":
		return err
	case env.auth.origin != "":
		e.Hint = "check the token from " + env.auth.origin
	case env.tls.certFile != "":
		e.Hint = "check the client certificate " + env.tls.certFile
	default:
		e.Hint = noCredentialsHint
	}
	return e
}
