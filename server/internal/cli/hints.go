package cli

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// addLockHint suggests how to inspect the lock that blocked a request.
func (a *app) addLockHint(err error) error {
	e := asExitError(err)
	if e.blockedOn == "" || e.hint != "" {
		return err
	}
	e.hint = "increase --wait, or inspect the lock with: " + a.inspectCommand(e.blockedOn)
	return e
}

// inspectCommand returns a `holdfast get` command that is safe to paste into a shell.
func (a *app) inspectCommand(name string) string {
	command := "holdfast get "
	if a.namespace != "" {
		command += "-n " + shellQuote(a.namespace) + " "
	}
	if printable(name) != name { // escaping it for display would break the shell's quoting
		return command + "NAME"
	}
	if strings.HasPrefix(name, "-") {
		command += "-- "
	}
	return command + shellQuote(name)
}

// inNamespace qualifies an empty result, which often means that the user chose the wrong namespace.
func (a *app) inNamespace() string {
	return "in namespace " + printable(cmp.Or(a.namespace, "default"))
}

var plainWordPattern = regexp.MustCompile(`^[\w./-]+$`)

// shellQuote quotes a word for a POSIX shell, if necessary.
func shellQuote(word string) string {
	if plainWordPattern.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

const refusedRedirectHint = "use that cluster's endpoints, or list its https hosts in --trusted-hosts or " + credentials.EnvTrustedHosts

// addRedirectHint explains a failure to reach a cluster that --endpoints does not name.
func (a *app) addRedirectHint(err error) error {
	e, home := asExitError(err), a.home.Load()
	if home == nil || e.code != exitUnavailable || e.detail != nil {
		return err
	}
	hint := "the request was redirected to " + strings.Join(home.GetEndpoints(), ", ")
	if e.hint == unreachableHint || e.hint == "" {
		e.hint = "check that cluster"
	}
	e.hint = hint + "; " + e.hint
	return e
}
