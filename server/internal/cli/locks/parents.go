package locks

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"slices"
	"strings"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	// parentsEnv lists the grants of the enclosing `holdfast lock` commands (HF-5.4), outermost first,
	// as GRANT-SESSION separated by commas. Users may set it too.
	parentsEnv = "HOLDFAST_PARENTS"
	// originsEnv is a JSON object with the origin of each grant that `holdfast lock` has added to parentsEnv.
	originsEnv = "HOLDFAST_PARENT_ORIGINS"

	inheritedVariableHint = "'holdfast lock' sets this variable for its command; unset it or pass --no-reentry"
)

// origin says where a `holdfast lock` command holds its grant. The server cannot tell a lost parent from one that
// was released or belongs to another cluster, and fails the acquire in each case (HF-5.6).
type origin struct {
	Namespace string `json:"namespace"`
	Endpoints string `json:"endpoints"`
	Leaves    bool   `json:"leaves,omitempty"` // the workers may outlive the grant
}

// lineage is the grants that enclose this process. One without an origin is always required.
type lineage struct {
	here    origin
	all     []holdfast.GrantRef // passed on to the command
	origins map[string]origin   // by reference
	entered []holdfast.GrantRef // the parents of this process's request
}

// newLineage returns a lineage without grants.
func newLineage(env *cmdutil.Env) lineage {
	return lineage{here: origin{Namespace: cmp.Or(env.Namespace, "default"), Endpoints: strings.Join(env.Endpoints, ",")}}
}

// inherit reads the environment.
func (l *lineage) inherit() error {
	list := os.Getenv(parentsEnv)
	if list == "" {
		return nil
	}
	if err := json.Unmarshal([]byte(cmp.Or(os.Getenv(originsEnv), "{}")), &l.origins); err != nil {
		return exit.Usagef(inheritedVariableHint, "%s: %v", originsEnv, err)
	}
	for item := range strings.SplitSeq(list, ",") {
		parent, err := holdfast.ParseGrantRef(item)
		if err != nil {
			return exit.Usagef(inheritedVariableHint, "%s: %q is not of the form GRANT-SESSION", parentsEnv, item)
		}
		l.all = append(l.all, parent)
		if o, known := l.origins[item]; !known || o.Namespace == l.here.Namespace {
			l.entered = append(l.entered, parent)
		}
	}
	return nil
}

// excuse handles the failure of an acquire. If a parent was missing because it belongs to another cluster or has
// left its workers behind, excuse stops entering it and reports that the acquire should be repeated.
func (l *lineage) excuse(ctx context.Context, env *cmdutil.Env, failure error) (retry bool) {
	if failure == nil || exit.From(failure).Reason != string(holdfast.ErrParentLost) {
		return false
	}
	before := len(l.entered)
	l.entered = slices.DeleteFunc(l.entered, func(parent holdfast.GrantRef) bool { return l.isExcused(ctx, env, parent) })
	return len(l.entered) < before
}

// isExcused asks the server about a parent, because other endpoints can lead to the same cluster. It renews the
// grant, as its holder does anyway, since a read would need further permissions.
func (l *lineage) isExcused(ctx context.Context, env *cmdutil.Env, parent holdfast.GrantRef) bool {
	o, known := l.origins[parent.String()]
	if !known || o == l.here {
		return false
	}
	request := &holdfastv1.RenewRequest{GrantId: parent.GrantID, SessionId: parent.SessionID, Namespace: env.Namespace}
	_, err := cmdutil.CallWithRetry(ctx, env, env.Timeout, cmdutil.Bind((*cmdutil.Node).Renew, request))
	switch apierror.Detail(err).GetReason() {
	case apierror.SessionNotFound:
		return true
	case apierror.NotHolder, apierror.SessionExpired:
		return o.Leaves
	default:
		return false
	}
}

// variables returns the environment entries for a command that runs under a grant. leaves is true if that grant may
// be released while workers are running.
func (l *lineage) variables(grant holdfast.GrantRef, leaves bool) []string {
	var items []string
	origins := map[string]origin{grant.String(): {Namespace: l.here.Namespace, Endpoints: l.here.Endpoints, Leaves: leaves}}
	for _, parent := range l.all {
		if parent == grant {
			continue
		}
		items = append(items, parent.String())
		if o, known := l.origins[parent.String()]; known {
			origins[parent.String()] = o
		}
	}
	encoded, _ := json.Marshal(origins) // cannot fail for these types
	return []string{parentsEnv + "=" + strings.Join(append(items, grant.String()), ","), originsEnv + "=" + string(encoded)}
}
