package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

type status = v1.GetStatusResponse

var now = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func addVoter(s *status) *v1.Member {
	n := len(s.Members)
	s.Members = append(s.Members, &v1.Member{
		NodeId: fmt.Sprint("n", n), Zone: fmt.Sprint("z", n), Reachable: true, ServerVersion: "v1", MaxSemanticsVersion: 1,
		Role: v1.MemberRole_MEMBER_ROLE_FOLLOWER, Kind: v1.MemberKind_MEMBER_KIND_REGULAR, ClockOffset: durationpb.New(0),
		Health: &v1.MemberHealth{DiskSizeBytes: 10 << 30, DiskAvailableBytes: 5 << 30, CertificateExpireTime: timestamppb.New(now.Add(15 * day))},
	})
	return s.Members[n]
}

func addLearner(s *status, kind v1.MemberKind, reachable bool) {
	m := addVoter(s)
	m.Role, m.Kind, m.Reachable = v1.MemberRole_MEMBER_ROLE_LEARNER, kind, reachable
}

func healthyStatus() *status {
	s := &status{Healthy: true, SemanticsVersion: 1, Backup: &v1.BackupStatus{
		Store: "s3://b", Interval: durationpb.New(time.Hour), LastBackupAge: durationpb.New(time.Hour),
	}}
	for range 3 {
		addVoter(s)
	}
	return s
}

// factsOf adds what the reachable members would report if they had no other problem than those in s.
func factsOf(s *status, directory *v1.GetDirectoryResponse) Facts {
	facts := Facts{Status: s, Directory: directory, Members: map[string]*peerv1.ExamineResponse{}, Now: now}
	for _, m := range s.GetMembers() {
		resp := &peerv1.ExamineResponse{
			Files: &peerv1.FileReport{}, MemoryLimitBytes: 1 << 30, ForecastHistory: durationpb.New(minHistory),
			Disks: []*peerv1.DiskReport{{Name: "disk", SizeBytes: m.GetHealth().GetDiskSizeBytes(), AvailableBytes: m.GetHealth().GetDiskAvailableBytes()}},
		}
		if store := s.GetBackup().GetStore(); store != "" {
			resp.Store = &peerv1.StoreReport{Store: store, HasBackup: true}
		}
		for _, other := range s.GetMembers() {
			resp.Dials = append(resp.Dials, &peerv1.DialResult{NodeId: other.GetNodeId()})
		}
		if m.GetReachable() {
			facts.Members[m.GetNodeId()] = resp
		}
	}
	return facts
}

func TestHealthyClusterPasses(t *testing.T) {
	got := Examine(factsOf(healthyStatus(), nil))
	if want := "quorum members peers zones lag versions clocks disks memory load forecasts security restart rollback backups"; len(got.Findings) > 0 || strings.Join(got.Passed, " ") != want {
		t.Errorf("got %+v, want no findings and passed checks %s", got, want)
	}
}

// faults maps the beginnings of the expected findings, separated by "|", to their cause.
var faults = map[string]func(*status){
	"critical 2 of 3 voters are working|warning voter n1 is unreachable":   func(s *status) { s.Members[1].Reachable = false },
	"critical 2 of 3 voters are working|warning n1 is 2000 entries behind": func(s *status) { s.Members[1].Lag = 2000 },
	"critical the cluster cannot commit|warning voter n1|warning voter n2": func(s *status) {
		s.Healthy, s.Members[1].Reachable, s.Members[2].Reachable = false, false, false
		s.SemanticsVersion = 0 // as after a restart
	},
	"critical n9 has not joined":             func(s *status) { s.NodeId, s.Members = "n9", nil },
	"critical there is no leader":            func(s *status) { s.Healthy = false },
	"note the cluster has one voter":         func(s *status) { s.Members = s.Members[:1] },
	"critical 2 of 2 voters":                 func(s *status) { s.Members = s.Members[:2] },
	"warning 4 voters tolerate":              func(s *status) { addVoter(s) },
	"note n3 does not vote":                  func(s *status) { addLearner(s, v1.MemberKind_MEMBER_KIND_REGULAR, true) },
	"warning learner n3":                     func(s *status) { addLearner(s, v1.MemberKind_MEMBER_KIND_REGULAR, false) },
	"warning standby n3 is unreachable":      func(s *status) { addLearner(s, v1.MemberKind_MEMBER_KIND_STANDBY, false) },
	"warning standby n1 has not caught up":   func(s *status) { s.Members[1].Standby = &v1.StandbyStatus{} },
	"warning standby n1 is up to 24h":        func(s *status) { s.Members[1].Standby = &v1.StandbyStatus{Lag: durationpb.New(day)} },
	"warning the loss of zone z0":            func(s *status) { s.Members[1].Zone = "z0" },
	"warning zones are ignored":              func(s *status) { s.Members[1].Zone = "" },
	"warning members run different versions": func(s *status) { s.Members[1].ServerVersion = "v2" },
	"warning semantics version 1 is not active|note gateway n3": func(s *status) {
		s.SemanticsVersion = 0
		addLearner(s, v1.MemberKind_MEMBER_KIND_GATEWAY, false)
	},
	"warning the disk of n1 has 1024 MiB (10%)": func(s *status) { s.Members[1].Health.DiskAvailableBytes = 1 << 30 },
	"critical the disk of n1 has 0 MiB":         func(s *status) { s.Members[1].Health.DiskAvailableBytes = 0 },
	"warning the disk of n1 takes 1s":           func(s *status) { s.Members[1].Health.DiskWriteLatency = durationpb.New(time.Second) },
	"critical memory is full":                   func(s *status) { s.MemoryFull = true },
	"warning n1 uses 80%":                       func(s *status) { s.Members[1].Health.MemoryUsage = 0.8 },
	"warning the certificate of n1 expires":     func(s *status) { s.Members[1].Health.CertificateExpireTime.Seconds -= 2 * 86400 },
	"critical a CA that n1 trusts expired":      func(s *status) { s.Members[1].Health.CaExpireTime = timestamppb.New(now.Add(-day)) },
	"warning the TLS files of n1":               func(s *status) { s.Members[1].Health.TlsReloadFailed = true },
	"warning n1 runs with --insecure":           func(s *status) { s.Members[1].Health.Insecure = true },
	"note the cluster takes no":                 func(s *status) { s.Backup = &v1.BackupStatus{} },
	"warning backups are failing: denied":       func(s *status) { s.Backup.Error = "denied" },
	"warning the leader knows of no backup":     func(s *status) { s.Backup.LastBackupAge = nil },
	"warning the newest backup is 24h":          func(s *status) { s.Backup.LastBackupAge = durationpb.New(day) },
	"warning the log archive is 1h":             func(s *status) { s.Backup.ArchiveLag = durationpb.New(time.Hour) },
	"warning the cluster was recovered":         func(s *status) { s.GraceRemaining = durationpb.New(time.Second) },
	"warning the cluster is new": func(s *status) {
		s.GraceRemaining, s.GraceCause = durationpb.New(time.Second), v1.GraceCause_GRACE_CAUSE_NEW_CLUSTER
	},
	"warning the clock of n1 is 8h0m0s ahead": func(s *status) { s.Members[1].ClockOffset = durationpb.New(8 * time.Hour) },
	"warning fencing tokens are 8h0m0s ahead": func(s *status) { s.TokenLead = durationpb.New(8 * time.Hour) },
	"warning the clock of n0 is 1h0m0s behind": func(s *status) { // n0 responds, and only its clock is behind the tokens
		s.TokenLead = durationpb.New(time.Hour)
		s.Members[1].ClockOffset, s.Members[2].ClockOffset = s.TokenLead, s.TokenLead
	},
}

// HF-26.9
func TestFindings(t *testing.T) {
	for want, fault := range faults {
		s := healthyStatus()
		fault(s)
		got := Examine(factsOf(s, nil))
		known := slices.DeleteFunc(slices.Clone(got.Findings), func(f Finding) bool { return f.Severity == Unknown })
		if !slices.EqualFunc(known, strings.Split(want, "|"), func(f Finding, want string) bool {
			return strings.HasPrefix(string(f.Severity)+" "+f.Problem, want) && f.Remedy != "" && !slices.Contains(got.Passed, f.Check)
		}) {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestLostQuorumSuggestsPromotion(t *testing.T) {
	for _, reachable := range []bool{true, false} {
		s := healthyStatus()
		s.Healthy, s.Members[1].Reachable, s.Members[2].Reachable = false, false, false
		s.SemanticsVersion = 0 // as after a restart
		addLearner(s, v1.MemberKind_MEMBER_KIND_STANDBY, reachable)
		if got := Examine(factsOf(s, nil)).Findings[0]; strings.Contains(got.Remedy, "standby promote") != reachable {
			t.Errorf("standby reachable: %v; got %+v", reachable, got)
		}
	}
}

// HF-26.9: these faults are hard to cause on real nodes, where TestDoctor in package serve causes the others.
func TestIncompleteFactsDoNotPass(t *testing.T) {
	for checks, fault := range map[string]func(*Facts){
		"quorum":  func(f *Facts) { f.CommitError = errors.New("timed out") },
		"disks":   func(f *Facts) { f.Members["n1"].Disks[0].SizeBytes = 0 },
		"restart": func(f *Facts) { f.Members["n1"].Files = nil },
		"peers":   func(f *Facts) { f.Members["n1"].Dials = nil },
		"backups": func(f *Facts) { f.Status.Backup = nil },
		"encryption": func(f *Facts) {
			f.Members["n1"].Files = &peerv1.FileReport{Encrypted: true, WrappingKeys: []string{"awskms://k"}}
		},
		"peers disks memory load forecasts security restart backups": func(f *Facts) { delete(f.Members, "n1") },
	} {
		facts := factsOf(healthyStatus(), nil)
		fault(&facts)
		got := Examine(facts)
		for check := range strings.FieldsSeq(checks) {
			if slices.Contains(got.Passed, check) || !slices.ContainsFunc(got.Findings, func(f Finding) bool { return f.Check == check && f.Severity != Note }) {
				t.Errorf("%s does not fail: %+v", check, got)
			}
		}
	}
	if got := Examine(factsOf(&status{NodeId: "n9"}, nil)); len(got.Passed) > 0 {
		t.Errorf("a node that knows no members passes %v", got.Passed)
	}
}

func TestLongListsAreTruncated(t *testing.T) {
	facts := factsOf(healthyStatus(), nil)
	facts.Authenticates = true
	for i := range 100 {
		facts.Tokens = append(facts.Tokens, Token{Expiry: now.Add(time.Hour), Replaced: i < 99})
	}
	if got := Examine(facts); len(got.Findings) != maxListed+1 || got.Problems() != 1 || got.Findings[maxListed].Problem != "90 more are not listed" {
		t.Errorf("got %+v", got.Findings)
	}
}
