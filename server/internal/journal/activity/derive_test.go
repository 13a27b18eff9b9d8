package activity

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

var (
	admins  = []string{policy.AdminGroup}
	workers = policy.Role{Name: "workers", Subjects: []string{"token:*"}, Rules: []policy.Rule{
		{Actions: []string{"lock"}, Namespace: "default", Prefix: "pay"},
	}}
)

// script applies entries to a real table. It has the sessions a and b, and audits pay/eu.
type script struct {
	*testing.T
	table   locktable.Table
	deriver *Deriver
	now     lockcmd.Millis
	results []lockcmd.Result
	records []Record
	a, b    lockcmd.Caller
}

func newScript(t *testing.T) *script {
	s := &script{T: t, table: locktable.New(), deriver: NewDeriver()}
	s.apply(&lockcmd.Bootstrap{ClusterID: "c", SessionKey: 1}, setPolicy("pay/eu", workers),
		&lockcmd.OpenSession{Principal: "token:a", Namespace: "default", TTL: 1000},
		&lockcmd.OpenSession{Principal: "token:b", Namespace: "default", TTL: 9000},
	).want("admin cluster.bootstrap done c", "admin cert:ops policy.set done")
	s.a = lockcmd.Caller{Principal: "token:a", Session: s.results[2].Session}
	s.b = lockcmd.Caller{Principal: "token:b", Session: s.results[3].Session}
	return s
}

func setPolicy(audited string, roles ...policy.Role) *lockcmd.SetPolicy {
	return &lockcmd.SetPolicy{Principal: "cert:ops", Groups: admins, Policy: policy.Document{
		Roles: roles, Audit: []policy.AuditRule{{Namespace: "default", Prefix: audited}},
	}}
}

func acquire(c lockcmd.Caller, name string, wait lockcmd.Millis) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: c, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, WaitLimit: wait}
}

func (s *script) apply(commands ...lockcmd.Command) *script {
	effects := s.table.Apply(lockcmd.Batch{Index: s.table.Index() + 1, Stamp: s.now, Commands: commands})
	s.results, s.records = effects.Results, s.deriver.Derive(time.Unix(7, 0), commands, &effects)
	return s
}

func (s *script) want(want ...string) {
	s.Helper()
	var got []string
	for _, r := range s.records {
		words := strings.Fields(fmt.Sprintln(r.Category, r.Principal, r.Action, r.Result, r.Target))
		for _, l := range r.Locks {
			words = append(words, l.Name)
		}
		got = append(got, strings.Join(words, " "))
	}
	if !slices.Equal(got, want) {
		s.Errorf("got records\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// HF-17.1
func TestLifeOfALock(t *testing.T) {
	s := newScript(t)
	s.apply(acquire(s.a, "pay/eu", 0), acquire(s.a, "pay/europe", 0)).want("locks token:a lock.acquire granted pay/eu")
	grant := s.results[0].Grant.ID
	s.apply(acquire(s.a, "pay/eu", 0), &lockcmd.Release{Caller: s.a, Grant: grant}, &lockcmd.Renew{Caller: s.a, Grant: grant}).want(
		"locks token:a lock.acquire granted pay/eu", "locks token:a lock.release done pay/eu")
	s.apply(&lockcmd.Convert{Caller: s.a, Grant: grant, Mode: lockcmd.S}).want("locks token:a lock.convert granted pay/eu")
	s.apply(acquire(s.b, "pay", 0), acquire(s.b, "pay/eu/1", 5000)).want(
		"locks token:b lock.acquire held pay", "locks token:b lock.acquire queued pay/eu/1")
	s.now = 1000
	s.apply().want("locks token:a lock.end session_expired pay/eu", "locks token:b lock.acquire granted pay/eu/1")
	s.apply(&lockcmd.RevokeGrant{Principal: "cert:ops", Groups: admins, Grant: lockcmd.GrantID(s.records[1].Grant)}).want(
		"locks token:b lock.end revoked pay/eu/1", "admin cert:ops lock.revoke done token:b pay/eu/1")
}

// HF-17.1
func TestDeadlock(t *testing.T) {
	s := newScript(t)
	s.apply(acquire(s.a, "pay/eu", 0), acquire(s.b, "pay/us", 0), acquire(s.a, "pay/us", 500))
	s.apply(acquire(s.b, "pay/eu", 500)).want("locks token:b lock.acquire queued pay/eu",
		"locks lock.deadlock aborted pay/us pay/eu", "locks token:b lock.acquire deadlock_victim pay/eu")
}

// HF-17.1
func TestRetriesAddNoRecords(t *testing.T) {
	s := newScript(t)
	commands := []lockcmd.Command{}
	for i, c := range []*lockcmd.Acquire{acquire(s.a, "pay/eu", 0), acquire(s.b, "pay/eu", 0), acquire(s.b, "pay/eu", 9), acquire(s.b, "hr", 0)} {
		c.Request = uint64(i + 1)
		commands = append(commands, c)
	}
	s.apply(commands...)
	if len(s.records) != 4 {
		t.Errorf("got %d records, want 4", len(s.records))
	}
	s.apply(commands...).want()
}

// HF-17.2
func TestDenialsAreAlwaysRecorded(t *testing.T) {
	s := newScript(t)
	s.apply(acquire(s.a, "hr", 0), &lockcmd.CloseSession{Principal: "token:a", Session: s.b.Session}, &lockcmd.SetPolicy{Principal: "token:a"}).want(
		"denials token:a lock.acquire permission_denied hr", "denials token:a session.close permission_denied",
		"denials token:a policy.set permission_denied")
	s.apply(acquire(s.a, "pay/us", 0), acquire(s.b, "pay/us", 500), setPolicy("pay/eu")).want(
		"denials token:b lock.acquire permission_denied pay/us", "admin cert:ops policy.set done")
}

// HF-17.2
func TestUnauthorizedNamesAreDenials(t *testing.T) {
	s := newScript(t)
	document := setPolicy("", workers)
	document.Policy.Audit[0].Namespace = policy.Wildcard
	first := s.a
	first.Request = 1
	s.apply(document, acquire(first, "pay/eu", 0))
	grant := s.results[1].Grant.ID
	mixed := func(c lockcmd.Caller) *lockcmd.Acquire {
		return &lockcmd.Acquire{Caller: c, Claims: []lockcmd.Claim{{Name: "pay/us", Mode: lockcmd.X}, {Name: "hr/1", Mode: lockcmd.X}, {Name: "hr/2", Mode: lockcmd.X}}}
	}
	declaring := func(c lockcmd.Caller) *lockcmd.Acquire {
		a := acquire(c, "pay/us", 0)
		a.Declaration = &lockcmd.Declaration{ID: "job", Claims: mixed(c).Claims}
		return a
	}
	unknown, foreign := lockcmd.Caller{Principal: "token:a", Session: 12345}, lockcmd.Caller{Principal: "token:a", Session: s.b.Session}

	s.apply(mixed(s.a)).want("denials token:a lock.acquire permission_denied hr/1")
	s.apply(declaring(s.a)).want("denials token:a lock.acquire permission_denied hr/1")
	s.apply(mixed(first)).want("denials token:a lock.acquire request_id_reused hr/1")
	s.apply(declaring(first)).want("denials token:a lock.acquire request_id_reused hr/1")
	s.apply(acquire(first, "pay/us", 0)).want("locks token:a lock.acquire request_id_reused pay/us")
	s.apply(mixed(unknown)).want("denials token:a lock.acquire session_not_found pay/us")
	s.apply(mixed(foreign)).want("denials token:a lock.acquire permission_denied pay/us")
	s.apply(&lockcmd.Convert{Caller: s.a, Grant: grant, Name: "hr/1", Mode: lockcmd.S}).want("denials token:a lock.convert no_such_claim hr/1")
	s.apply(&lockcmd.Release{Caller: unknown, Grant: grant, Namespace: "hr"}).want("denials token:a lock.release session_not_found")
	s.apply(&lockcmd.CloseSession{Principal: "token:a", Session: s.a.Session})
	s.apply(mixed(s.a)).want("denials token:a lock.acquire session_expired hr/1")
}

// HF-17.1
func TestPolicyAppliesFromItsPositionInTheEntry(t *testing.T) {
	s := newScript(t)
	s.apply(acquire(s.a, "pay/us/1", 0), setPolicy("pay/us", workers), acquire(s.a, "pay/us/2", 0),
		setPolicy("pay/eu", workers), acquire(s.a, "pay/us/3", 0),
	).want("admin cert:ops policy.set done", "locks token:a lock.acquire granted pay/us/2", "admin cert:ops policy.set done")
	want := `{"revision":2,"added":{"audit":[{"namespace":"default","prefix":"pay/us"}]},` +
		`"removed":{"audit":[{"namespace":"default","prefix":"pay/eu"}]}}`
	if got := string(s.records[0].Details); got != want {
		t.Errorf("got details %s, want %s", got, want)
	}
}

// HF-17.1
func TestTokenRecordOmitsTheHash(t *testing.T) {
	s := newScript(t)
	s.apply(&lockcmd.CreateToken{Principal: "cert:ops", Groups: admins, ID: "id", Name: "billing", Hash: [32]byte{1}, ExpiresAt: 9000})
	want := `,"time":"1970-01-01T00:00:07Z","index":2,"ordinal":1,"principal":"cert:ops","action":"token.create","result":"done",` +
		`"target":"id","details":{"expire_time":"1970-01-01T00:00:09Z","name":"billing"}`
	if got := string(s.records[0].AppendMembers(nil)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestEncodingMatchesStructTagsAndProto(t *testing.T) {
	for _, text := range []string{"plain", `","action":"forged`, "line\nbreak", `back\slash`, "größe", "\xff"} {
		r := Record{Time: time.Unix(1, 5000).UTC(), Locks: []Lock{{text, "IX", 2, []uint32{0, 7}}, {Name: text}}, Details: Details(object{"k": text})}
		for _, field := range reflect.ValueOf(&r).Elem().Fields() {
			if field.Kind() == reflect.String {
				field.SetString(text)
			} else if field.CanUint() {
				field.SetUint(7)
			}
		}
		got := "{" + string(r.AppendMembers(nil))[1:] + "}"
		if want, _ := json.Marshal(r); got != string(want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if err := protojson.Unmarshal([]byte(got), &v1.AuditRecord{}); err != nil {
			t.Errorf("%s is not an AuditRecord: %v", got, err)
		}
	}
}

// HF-30.7: an audit rule applies from the command that imports it.
func TestPlacementRecords(t *testing.T) {
	s := newScript(t)
	settings := s.table.ExportSettings("default")
	s.apply(&lockcmd.EnableSharding{Name: "east", IsDirectory: true}, &lockcmd.UpdateDirectory{}, &lockcmd.Reconcile{Guard: lockcmd.IncarnationGuard{Epoch: 9}}).
		want("admin cluster.enable_sharding done east")
	s.apply(setPolicy("other", workers))
	s.apply(&lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: "default", Generation: 1, Home: "east"}, Settings: settings},
		acquire(s.a, "pay/eu", 0),
	).want("admin namespace.place done east", "locks token:a lock.acquire granted pay/eu")
	if got := string(s.records[0].Details); !strings.Contains(got, `"added":{"audit"`) {
		t.Errorf("got the details %s, want the added audit rule", got)
	}
}
