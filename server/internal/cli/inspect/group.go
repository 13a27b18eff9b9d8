package inspect

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
)

// maxPartitions is the size of the largest group (HF-11.42).
const maxPartitions = 4096

// group is a partition group, and the JSON output of `group`.
type group struct {
	Name       string      `json:"name"`
	Members    []member    `json:"members"`
	StandingBy uint32      `json:"standingBy"`
	Partitions []partition `json:"partitions"`
}

// memberID is all that ties a partition to a member. Members that share both fields are shown as one.
type memberID struct {
	SessionID uint64 `json:"sessionId,string,omitempty"`
	Text      string `json:"member,omitempty"`
}

type member struct {
	memberID
	Principal  string `json:"principal,omitempty"`
	Partitions []int  `json:"partitions"`
}

type partition struct {
	Number int    `json:"partition"`
	State  string `json:"state"` // owned, free, frozen, lock delay or minimum hold
	memberID
	Ref   string `json:"ref,omitempty"`
	Token int64  `json:"token,string,omitempty"`
	age   string
}

func newGroupCommand(env *cmdutil.Env) *cobra.Command {
	var stale bool
	cmd := &cobra.Command{
		Use:   "group NAME",
		Short: "Show the members of a partition group, and who owns each partition",
		Long: `Show the members of a group that the SDKs run, and the owner of each partition. The two
are read one after the other, so they can disagree while partitions move.`,
		Example: `  holdfast group consumers
  holdfast group consumers -o json | jq '.partitions[] | select(.state != "owned")'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			g, err := readGroup(cmd.Context(), env, cmdutil.PrefixArgument(args), stale)
			switch {
			case err != nil:
				return err
			case env.Format == output.JSON:
				return env.PrintJSON(g)
			case len(g.Partitions) == 0:
				fmt.Fprintf(env.Stderr, "group %s has no members %s\n", output.Printable(g.Name), env.InNamespace())
				return nil
			}
			return g.print(env.Stdout)
		},
	}
	cmdutil.AddStaleFlag(cmd, &stale)
	return cmd
}

func readGroup(ctx context.Context, env *cmdutil.Env, name string, stale bool) (*group, error) {
	if err := lockname.Validate(name); err != nil {
		return nil, exit.Usagef("", "invalid name %q: %v", name, err)
	}
	request := &holdfastv1.GetLockRequest{Name: name + cmdutil.GroupMembersSuffix, Namespace: env.Namespace, Stale: stale}
	members, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).GetLock, request)
	if err != nil {
		return nil, err
	}
	if size := members.GetLock().GetPermits(); size > maxPartitions {
		return nil, exit.Errorf(exit.Failed, "inspect it with: "+env.InspectCommand(request.GetName()),
			"%s is not a partition group: %s has %d permits", name, request.GetName(), size)
	}
	parts, err := env.FetchLocks(ctx, &holdfastv1.ListLocksRequest{Prefix: name + cmdutil.GroupPartsSuffix, Namespace: env.Namespace, Stale: stale})
	if err != nil {
		return nil, err
	}
	countOutages(ctx, env, env.Namespace, parts)
	g := newGroup(name, members.GetLock(), parts.GetLocks())
	return g, g.markFrozen(ctx, env, stale)
}

// markFrozen explains the partitions that stay free because of a freeze, if the caller may list those.
func (g *group) markFrozen(ctx context.Context, env *cmdutil.Env, stale bool) error {
	if !slices.ContainsFunc(g.Partitions, func(p partition) bool { return p.State == "free" }) {
		return nil
	}
	request := &holdfastv1.ListFreezesRequest{Namespace: env.Namespace, Stale: stale}
	res, err := cmdutil.Invoke(ctx, env, true, (*cmdutil.Node).ListFreezes, request)
	if err != nil && !cmdutil.IsDenied(err) {
		return err
	}
	for i, p := range g.Partitions {
		name := fmt.Sprintf("%s%s/%d", g.Name, cmdutil.GroupPartsSuffix, p.Number)
		covers := func(f *holdfastv1.Freeze) bool { return lockname.InSubtree(name, f.GetPrefix()) }
		if p.State == "free" && slices.ContainsFunc(res.GetFreezes(), covers) {
			g.Partitions[i].State = "frozen"
		}
	}
	return nil
}

// newGroup also lists the partitions that are still taken after the last member has gone.
func newGroup(name string, members *holdfastv1.Lock, parts []*holdfastv1.Lock) *group {
	g := &group{Name: name, Members: []member{}, StandingBy: members.GetWaitersTotal(), Partitions: []partition{}}
	locks := map[int]*holdfastv1.Lock{}
	for number := range int(members.GetPermits()) {
		locks[number] = nil
	}
	for _, l := range parts {
		text := strings.TrimPrefix(l.GetName(), name+cmdutil.GroupPartsSuffix+"/")
		if number, err := strconv.Atoi(text); err == nil && number >= 0 && strconv.Itoa(number) == text {
			locks[number] = l
		}
	}
	owned := map[memberID][]int{}
	for _, number := range slices.Sorted(maps.Keys(locks)) {
		p := newPartition(number, locks[number])
		g.Partitions = append(g.Partitions, p)
		owned[p.memberID] = append(owned[p.memberID], number)
	}
	for _, h := range members.GetHolders() {
		id := memberID{h.GetSessionId(), h.GetMetadata()}
		if !h.GetImplied() && !slices.ContainsFunc(g.Members, func(m member) bool { return m.memberID == id }) {
			g.Members = append(g.Members, member{id, h.GetPrincipal(), append([]int{}, owned[id]...)})
		}
	}
	return g
}

// newPartition describes a partition. l is nil if its name is not in use.
func newPartition(number int, l *holdfastv1.Lock) partition {
	p := partition{Number: number, State: "free"}
	switch i := slices.IndexFunc(l.GetHolders(), func(h *holdfastv1.Holder) bool { return !h.GetImplied() }); {
	case i >= 0:
		h := l.GetHolders()[i]
		p.State, p.memberID, p.age = "owned", memberID{h.GetSessionId(), h.GetMetadata()}, output.Duration(h.GetAge())
		p.Ref, p.Token = output.GrantRef(h.GetGrant().GetId(), h.GetSessionId()), h.GetGrant().GetToken()
	case len(l.GetTombstones()) > 0 && l.GetTombstones()[0].GetMinHold():
		p.State = "minimum hold"
	case len(l.GetTombstones()) > 0:
		p.State = "lock delay"
	}
	return p
}

func (g *group) print(w io.Writer) error {
	owned := 0
	for _, p := range g.Partitions {
		if p.Ref != "" {
			owned++
		}
	}
	fmt.Fprintf(w, "%s: %d of %s owned, %s", output.Printable(g.Name), owned,
		output.Pluralize(len(g.Partitions), "partition"), output.Pluralize(len(g.Members), "member"))
	if g.StandingBy > 0 {
		fmt.Fprintf(w, ", %d standing by", g.StandingBy)
	}
	fmt.Fprint(w, "\n\n")
	if len(g.Members) > 0 {
		t := output.NewTable(w, "SESSION", "OWNS", "MEMBER")
		for _, m := range g.Members {
			t.Row(withPrincipal(output.OwnerName(m.SessionID, ""), m.Principal), strconv.Itoa(len(m.Partitions)), m.Text)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	t := output.NewTable(w, "PARTITION", "TOKEN", "AGE", "OWNER")
	for _, p := range g.Partitions {
		t.Row(strconv.Itoa(p.Number), formatID(p.Token), p.age, cmp.Or(formatHolder(p.SessionID, "", p.Text), "("+p.State+")"))
	}
	return t.Flush()
}
