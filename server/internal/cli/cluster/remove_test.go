package cluster

import (
	"fmt"
	"strings"
	"testing"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-26.6: each letter is a voter, learner or standby, in lower case if it is unreachable. The first is removed.
func TestDescribeRemoval(t *testing.T) {
	for members, want := range map[string]string{
		"VVVVV": "it is a voter, and is running; 4 voters will remain, 4 of them reachable; the cluster will tolerate 1 further failure",
		"VVVLS": "it is a voter, and is running; 2 voters will remain, 2 of them reachable; the cluster will tolerate 0 further failures",
		"vVVVv": "it is a voter, and is unreachable; 4 voters will remain, 3 of them reachable; the cluster will tolerate 0 further failures",
		"VVvL":  "removing n0 would lose quorum: only 1 of the remaining 2 voters are reachable",
		"vvV":   "a removal needs a quorum, and the cluster has none",
		"VL":    "n0 is the last voter",
		"SVS":   "it is a standby, and is running; 1 standby replica will remain",
		"LV":    "",
	} {
		status := &holdfastv1.GetStatusResponse{Healthy: strings.Count(members, "V") > strings.Count(members, "v")}
		for i, letter := range strings.Split(members, "") {
			kind := strings.ToUpper(letter)
			m := &holdfastv1.Member{NodeId: fmt.Sprint("n", i), Reachable: letter == kind, Role: holdfastv1.MemberRole_MEMBER_ROLE_LEARNER}
			switch kind {
			case "V":
				m.Role = holdfastv1.MemberRole_MEMBER_ROLE_FOLLOWER
			case "S":
				m.Kind = holdfastv1.MemberKind_MEMBER_KIND_STANDBY
			}
			status.Members = append(status.Members, m)
		}
		lines, err := describeRemoval(status, status.GetMembers()[0])
		if err != nil {
			lines = []string{err.Error()}
		}
		if got := strings.Join(lines, "; "); got != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}
