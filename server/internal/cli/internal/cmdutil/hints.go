package cmdutil

import (
	"cmp"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// AddHint improves the hint of a command's error with what only the CLI knows, such as its credentials.
func (env *Env) AddHint(err error) error {
	err = env.addLockHint(err)
	err = env.tls.improveHint(err, env.certificateRequested())
	err = env.improveAuthHint(err)
	return env.addRedirectHint(err)
}

// addLockHint suggests how to inspect the lock that blocked a request.
func (env *Env) addLockHint(err error) error {
	e := exit.From(err)
	if e.BlockedOn == "" || e.Hint != "" {
		return err
	}
	e.Hint = "increase --wait, or inspect the lock with: " + env.InspectCommand(e.BlockedOn)
	return e
}

// InspectCommand returns a `holdfast get` command that is safe to paste into a shell.
func (env *Env) InspectCommand(name string) string {
	command := "holdfast get "
	if env.Namespace != "" {
		command += "-n " + output.ShellQuote(env.Namespace) + " "
	}
	if output.Printable(name) != name { // escaping it for display would break the shell's quoting
		return command + "NAME"
	}
	if strings.HasPrefix(name, "-") {
		command += "-- "
	}
	return command + output.ShellQuote(name)
}

// InNamespace qualifies an empty result, which often means that the user chose the wrong namespace.
func (env *Env) InNamespace() string {
	return "in namespace " + output.Printable(cmp.Or(env.Namespace, "default"))
}

// addRedirectHint explains a failure to reach a cluster that --endpoints does not name.
func (env *Env) addRedirectHint(err error) error {
	e, home := exit.From(err), env.home.Load()
	if home == nil || e.Code != exit.Unavailable || e.Detail != nil {
		return err
	}
	hint := "the request was redirected to " + strings.Join(home.GetEndpoints(), ", ")
	if e.Hint == exit.UnreachableHint || e.Hint == "" {
		e.Hint = "check that cluster"
	}
	e.Hint = hint + "; " + e.Hint
	return e
}
