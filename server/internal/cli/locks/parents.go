package locks

import (
	"os"
	"strings"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// parentsEnv lists the grants of the enclosing `holdfast lock` commands (HF-5.4), outermost first,
// as GRANT-SESSION separated by commas.
const parentsEnv = "HOLDFAST_PARENTS"

// readParents sets f.parents from the environment, unless --no-reentry was given.
func (f *acquireFlags) readParents() error {
	list := os.Getenv(parentsEnv)
	if list == "" || f.noReentry {
		return nil
	}
	for item := range strings.SplitSeq(list, ",") {
		parent, err := holdfast.ParseGrantRef(item)
		if err != nil {
			return exit.Usagef("'holdfast lock' sets this variable for its command; unset it or pass --no-reentry",
				"%s: %q is not of the form GRANT-SESSION", parentsEnv, item)
		}
		f.parents = append(f.parents, parent)
	}
	return nil
}

// parentsVariable returns the environment entry for a command that runs under h.
func (f *acquireFlags) parentsVariable(h *holdfast.Handle) string {
	var items []string
	for _, p := range append(f.parents, holdfast.GrantRef{GrantID: h.GrantID(), SessionID: h.SessionID()}) {
		items = append(items, p.String())
	}
	return parentsEnv + "=" + strings.Join(items, ",")
}
