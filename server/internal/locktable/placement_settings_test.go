package locktable_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// newClusters returns a directory cluster with session 1, and an empty member with another cluster time.
func newClusters(tb testing.TB) (east, west *tabletest.Fixture) {
	east, west = tabletest.NewFixture(1), tabletest.NewFixture(0)
	west.LastIndex = tabletest.Day
	east.MustApply(tb, &lockcmd.EnableSharding{Name: "east", IsDirectory: true}, lockcmd.Done)
	west.MustApply(tb, &lockcmd.EnableSharding{Name: "west"}, lockcmd.Done)
	west.MustApply(tb, &lockcmd.Reconcile{}, lockcmd.Done)
	return east, west
}

// handOver seals the default namespace, and returns the command that activates it elsewhere.
func handOver(f *tabletest.Fixture, tb testing.TB) *lockcmd.SetPlacement {
	generation := f.Placement(lockcmd.DefaultNamespace).Generation
	f.MustApply(tb, tabletest.PlaceAt(generation, lockcmd.Revoking), lockcmd.Done)
	finishBacklogs(f)
	f.MustApply(tb, tabletest.PlaceAt(generation, lockcmd.Sealed), lockcmd.Done)
	c := tabletest.PlaceAt(generation+1, lockcmd.Serving)
	c.TokenFloor, c.Settings = f.TokenCounter(), f.ExportSettings(lockcmd.DefaultNamespace)
	return c
}

func finishBacklogs(f *tabletest.Fixture) (batches int) {
	for ; f.State().HasBacklog(); batches++ {
		f.Send(nil)
	}
	return batches
}

// pages returns the commands that import the tombstones of the default namespace.
func pages(f *tabletest.Fixture, generation uint64, pageBytes int) (commands []*lockcmd.ImportTombstones) {
	for page := f.ExportTombstones(lockcmd.DefaultNamespace, 0, pageBytes); page.Data != nil; page = f.ExportTombstones(lockcmd.DefaultNamespace, page.Last, pageBytes) {
		commands = append(commands, &lockcmd.ImportTombstones{Namespace: lockcmd.DefaultNamespace, Generation: generation, Index: uint32(len(commands)), Page: page.Data})
	}
	return commands
}

// moveTo sends every command twice, and restores the target from a snapshot between the two.
func moveTo(f *tabletest.Fixture, t *testing.T, target *tabletest.Fixture) {
	c := handOver(f, t)
	for _, page := range pages(f, c.Placement.Generation, 1) {
		target.MustApply(t, page, lockcmd.Done)
		target.Table = target.Restored(t)
		target.MustApply(t, page, lockcmd.Done)
	}
	target.MustApply(t, c, lockcmd.Done)
	target.MustApply(t, c, lockcmd.Done)
	f.MustApply(t, tabletest.PlaceAt(c.Placement.Generation, lockcmd.Away), lockcmd.Done)
	f.Table, target.Table = f.Restored(t), target.Restored(t)
}

func tryClaim(c lockcmd.Claim) *lockcmd.Acquire {
	return &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: 10_000, Claims: []lockcmd.Claim{c}}
}

func tryName(name string) *lockcmd.Acquire {
	return tryClaim(lockcmd.Claim{Name: name, Mode: lockcmd.X})
}

func allowLocking(namespace string, subjects ...string) *lockcmd.SetPolicy {
	rules := []policy.Rule{{Actions: []string{"lock"}, Namespace: namespace}}
	return &lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{{Name: "workers", Subjects: subjects, Rules: rules}}}}
}

// HF-30.5, HF-30.7, HF-30.8, HF-4.14
func TestMoveCarriesTombstones(t *testing.T) {
	east, west := newClusters(t)
	job := east.AcquireX(1, "", "jobs/daily")
	job.MinHold = 2 * tabletest.Day
	east.MustApply(t, &lockcmd.Release{Caller: east.Caller(1, 9), Grant: east.MustApply(t, job, lockcmd.Granted).Grant.ID}, lockcmd.Done)
	east.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 2, 3)), lockcmd.Granted)
	revoked := east.MustApply(t, tryName("a"), lockcmd.Granted).Grant
	moveTo(east, t, west)
	moveTo(west, t, east)
	moveTo(east, t, west)
	if len(east.State().Tombstones) != 0 || len(west.State().Tombstones) != 3 {
		t.Errorf("the source has %d tombstones and the target %d, want 0 and 3", len(east.State().Tombstones), len(west.State().Tombstones))
	}
	west.LastIndex += 9900
	west.MustApply(t, tryName("a"), lockcmd.Suspended)
	west.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 2, 3)), lockcmd.Suspended)
	west.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 1, 3)), lockcmd.Granted)
	west.LastIndex += 100
	if got := west.MustApply(t, tryName("a"), lockcmd.Granted).Grant.Token; got <= revoked.Token {
		t.Errorf("got token %d, want more than %d", got, revoked.Token)
	}
	west.LastIndex += tabletest.Day
	west.MustApply(t, tryName("jobs"), lockcmd.Held)
	west.LastIndex += tabletest.Day
	west.MustApply(t, tryName("jobs"), lockcmd.Granted)
}

// HF-30.7
func TestMoveCarriesPolicyAndFreezes(t *testing.T) {
	east, west := newClusters(t)
	east.MustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:a"), lockcmd.Done)
	east.MustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "db", Reason: "repairs"}, lockcmd.Done)
	west.MustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:prepared"), lockcmd.Done)
	moveTo(east, t, west)
	for principal, want := range map[string]lockcmd.Outcome{"token:a": lockcmd.Done, "token:prepared": lockcmd.Done, "token:b": lockcmd.Rejected} {
		west.MustApply(t, &lockcmd.OpenSession{Principal: principal, Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}, want)
	}
	if got := west.MustApply(t, tryName("db/1"), lockcmd.Suspended).Blockers[0].Reason; got != "repairs" {
		t.Errorf("got the reason %q, want that of the freeze", got)
	}
	if left := east.State().Admission.Policy.Document(); left.Size() != 0 || east.State().FreezeCount != 0 {
		t.Errorf("the source kept %+v and %d freezes", left, east.State().FreezeCount)
	}
}

// HF-15.4: the previous policy survives a snapshot, and undoes the last lockcmd.SetPolicy without undoing a later move.
func TestPreviousPolicyFollowsMoves(t *testing.T) {
	east, west := newClusters(t)
	both := allowLocking(lockcmd.DefaultNamespace, "token:moved")
	both.Policy.Quotas = []policy.Quota{{Namespace: "stays", Rate: 1}}
	east.MustApply(t, both, lockcmd.Done)
	east.MustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:moved"), lockcmd.Done)
	west.MustApply(t, &lockcmd.SetPolicy{Policy: policy.Document{Audit: []policy.AuditRule{{Namespace: "own"}}}}, lockcmd.Done)
	west.MustApply(t, &lockcmd.SetPolicy{Rollback: true}, lockcmd.Done)
	west.MustApply(t, &lockcmd.SetPolicy{}, lockcmd.Done) // identical, so it replaces nothing
	moveTo(east, t, west)
	if got, rolledBack := east.PreviousPolicy(); !got.Equal(policy.Document{Quotas: both.Policy.Quotas}) || rolledBack {
		t.Errorf("the source has %+v and %t, want only the quota and false", got, rolledBack)
	}
	want := policy.Document{Roles: both.Policy.Roles, Audit: []policy.AuditRule{{Namespace: "own"}}}
	if got, rolledBack := west.PreviousPolicy(); !got.Equal(want) || !rolledBack {
		t.Errorf("the target has %+v and %t, want %+v and true", got, rolledBack, want)
	}
}

// HF-30.7: the namespace returns to a cluster that has missed its departure.
func TestImportReplacesOutdatedSettings(t *testing.T) {
	east, west := newClusters(t)
	east.MustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:withdrawn"), lockcmd.Done)
	east.MustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "db"}, lockcmd.Done)
	east.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 1, 3)), lockcmd.Granted)
	west.MustApply(t, handOver(east, t), lockcmd.Done)
	west.LastIndex += tabletest.Day
	west.MustApply(t, &lockcmd.SetPolicy{}, lockcmd.Done)
	west.MustApply(t, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace, Prefix: "db"}, lockcmd.Done)
	west.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 1, 1)), lockcmd.Granted)
	moveTo(west, t, east)
	east.MustApply(t, &lockcmd.OpenSession{Principal: "token:withdrawn", Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}, lockcmd.Rejected)
	east.MustApply(t, tryName("db"), lockcmd.Granted)
	east.MustApply(t, tryClaim(tabletest.PermitsOf("pool", 1, 3)), lockcmd.Suspended)
}

// HF-30.7
func TestImportThatDoesNotFitChangesNothing(t *testing.T) {
	east, west := newClusters(t)
	east.MustApply(t, allowLocking("*", "token:a"), lockcmd.Done)
	east.MustApply(t, tryName("a"), lockcmd.Granted)
	full := &lockcmd.SetPolicy{}
	for i := range policy.MaxRoles {
		full.Policy.Roles = append(full.Policy.Roles, policy.Role{Name: fmt.Sprint(i)})
	}
	west.MustApply(t, full, lockcmd.Done)
	c := handOver(east, t)
	detail := west.MustApply(t, c, lockcmd.Rejected).Err.Error()
	if err := west.CheckImport(lockcmd.DefaultNamespace, c.Settings); err == nil || err.Error() != detail || !strings.Contains(detail, "roles: 1001") {
		t.Errorf("got %v and %q, want both to name the limit on roles", err, detail)
	}
	if west.Placements() != nil || west.TokenCounter() != 0 {
		t.Errorf("the refused import changed the table:\n%s", view.Dump(west.Table))
	}
	if east.CheckImport("other", c.Settings) == nil {
		t.Error("the settings of one namespace were accepted for another")
	}
}

// No valid policy is known to become invalid without a namespace, so the test damages one.
func TestDepartureIsRefusedIfRemainingPolicyIsInvalid(t *testing.T) {
	east, _ := newClusters(t)
	east.MustApply(t, allowLocking("*", "token:a"), lockcmd.Done)
	east.State().Admission.Policy.Document().Roles[0].Name = ""
	if err := east.MustApply(t, tabletest.PlaceAt(1, lockcmd.Away), lockcmd.Rejected).Err; err == nil || !strings.Contains(err.Error(), "roles[0].name") {
		t.Errorf("got %v, want an error that names the role", err)
	}
	if east.Placements() != nil {
		t.Errorf("the refused command changed the table:\n%s", view.Dump(east.Table))
	}
}

// HF-30.7: a declined generation can never be served.
func TestDeclinedNamespaceStaysAway(t *testing.T) {
	east, west := newClusters(t)
	c := handOver(east, t)
	damaged := *c
	damaged.Settings, damaged.MayDecline = c.Settings[:1], true
	west.MustApply(t, &damaged, lockcmd.Rejected)
	west.MustApply(t, c, lockcmd.Done)
	if got := west.Placement(lockcmd.DefaultNamespace); got.State != lockcmd.Away || got.Generation != 1 {
		t.Errorf("got %+v, want away in generation 1", got)
	}
}

// largestClaims returns the claims with the most and the longest ancestors.
func largestClaims(id int) (claims []lockcmd.Claim) {
	for i := range 64 {
		claims = append(claims, lockcmd.Claim{Name: fmt.Sprintf("%0400d-%02d%s", id, i, strings.Repeat("/x", 31)), Mode: lockcmd.X})
	}
	return claims
}

// HF-30.5, HF-30.6, HF-30.14
func TestRevocationIsRefusedIfTombstonesWouldNotFit(t *testing.T) {
	east, _ := newClusters(t)
	const fitting = 36
	var last lockcmd.Result
	for i := range fitting + 1 {
		last = east.MustApply(t, &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, Claims: largestClaims(i), GrantOptions: lockcmd.GrantOptions{MinHold: tabletest.Day}}, lockcmd.Granted)
		if _, err := east.CheckExport(lockcmd.DefaultNamespace, true); (err == nil) != (i < fitting) {
			t.Fatalf("with %d grants, got %v", i+1, err)
		}
	}
	if err := east.MustApply(t, tabletest.PlaceAt(0, lockcmd.Revoking), lockcmd.Rejected).Err; !strings.Contains(err.Error(), "at most 32768 KiB") {
		t.Errorf("got %v, want the limit", err)
	}
	tabletest.MustHold(east.Table, t, fitting+1)
	for _, s := range locktable.LiveSessionsIn(locktable.EngineOf(east.Table), lockcmd.DefaultNamespace) {
		east.MustApply(t, &lockcmd.CloseSession{Session: s.ID}, lockcmd.Done)
	}
	finishBacklogs(east)
	east.MustApply(t, tabletest.PlaceAt(0, lockcmd.Sealed), lockcmd.Rejected)
	east.MustApply(t, &lockcmd.ClearTombstone{Namespace: lockcmd.DefaultNamespace, Grant: last.Grant.ID, Name: largestClaims(fitting)[0].Name}, lockcmd.Done)
	east.MustApply(t, tabletest.PlaceAt(0, lockcmd.Sealed), lockcmd.Done)
	page := east.ExportTombstones(lockcmd.DefaultNamespace, 0, locktable.ExportPageBytes).Data
	if got, err := locktable.DecodeTombstones(lockcmd.InitialVersion, lockcmd.DefaultNamespace, page); len(page) > 64<<10 || len(got) != 1 || err != nil {
		t.Errorf("got a page of %d bytes with %d tombstones (%v), want one below 64 KiB", len(page), len(got), err)
	}
}

// HF-30.14
func TestMoveCarriesManyTombstonesInBoundedBatches(t *testing.T) {
	const count = 30_000
	east, west := newClusters(t)
	for i := range count {
		east.MustApply(t, east.AcquireX(1, "", fmt.Sprint("daily/", i)), lockcmd.Granted)
	}
	c := handOver(east, t)
	for _, page := range pages(east, 1, locktable.ExportPageBytes) {
		_, before := west.Remaining(lockcmd.DefaultNamespace)
		west.MustApply(t, page, lockcmd.Done)
		if _, after := west.Remaining(lockcmd.DefaultNamespace); page.Size() > locktable.ExportPageBytes || after-before > 5000 {
			t.Fatalf("a page has %d bytes and %d tombstones", page.Size(), after-before)
		}
	}
	west.MustApply(t, c, lockcmd.Done)
	east.MustApply(t, tabletest.PlaceAt(1, lockcmd.Away), lockcmd.Done)
	east.Table = east.Restored(t)
	if batches := finishBacklogs(east); batches < count/lockcmd.DefaultTuning.BatchWork-1 || len(east.State().Tombstones) != 0 || len(west.State().Tombstones) != count {
		t.Errorf("after %d batches, the source has %d tombstones and the target %d", batches, len(east.State().Tombstones), len(west.State().Tombstones))
	}
}

// HF-30.14
func TestImportOfTombstonesIsOrdered(t *testing.T) {
	east, west := newClusters(t)
	east.MustApply(t, tryName("a"), lockcmd.Granted)
	east.MustApply(t, &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, Claims: []lockcmd.Claim{{Name: "b", Mode: lockcmd.X}}}, lockcmd.Granted)
	c := handOver(east, t)
	early, late := pages(east, 1, 1), pages(east, 2, 1)
	want := func(count int) {
		t.Helper()
		if _, got := west.Remaining(lockcmd.DefaultNamespace); got != count {
			t.Fatalf("got %d tombstones, want %d", got, count)
		}
	}
	west.MustApply(t, early[1], lockcmd.Rejected)
	west.MustApply(t, early[0], lockcmd.Done)
	west.MustApply(t, early[1], lockcmd.Done)
	want(2)

	// A later attempt replaces the tombstones, so the earlier one must not serve with what is left.
	west.MustApply(t, late[0], lockcmd.Done)
	west.MustApply(t, early[1], lockcmd.Done)
	west.MustApply(t, c, lockcmd.Done)
	west.MustApply(t, tryName("b"), lockcmd.Rejected)
	want(1)

	late[1].Age = tabletest.Day - 5000
	west.MustApply(t, late[1], lockcmd.Done)
	west.MustApply(t, tabletest.PlaceAt(2, lockcmd.Serving), lockcmd.Done)
	west.MustApply(t, tryName("b"), lockcmd.Suspended)
	west.LastIndex += 5000
	west.MustApply(t, tryName("b"), lockcmd.Granted)
}

// HF-16.11
func TestCheckRoom(t *testing.T) {
	_, west := newClusters(t)
	west.MustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 1000}}, lockcmd.Done)
	if fits, exceeds := west.CheckRoom(1000), west.CheckRoom(1001); fits != nil || exceeds == nil {
		t.Errorf("got %v and %v, want only the second to fail", fits, exceeds)
	}
	west.MustApply(t, &lockcmd.SetMemoryFull{Full: true}, lockcmd.Done)
	if west.CheckRoom(0) == nil {
		t.Error("a cluster whose memory is full has room")
	}
}

// FuzzImport checks that no export can corrupt the table. The seeds damage each byte of a valid one.
func FuzzImport(f *testing.F) {
	east, _ := newClusters(f)
	east.Send([]lockcmd.Command{
		allowLocking("*", "token:a"), tryName("a/b"), tryClaim(tabletest.PermitsOf("p", 1, 2)),
		&lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "b"}, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "c"},
	})
	for _, valid := range [][]byte{handOver(east, f).Settings, pages(east, 1, locktable.ExportPageBytes)[0].Page} {
		for i := range valid {
			f.Add(valid[:i])
			f.Add(slices.Concat(valid[:i], []byte{valid[i] ^ 1}, valid[i+1:]))
		}
	}
	f.Fuzz(func(t *testing.T, page []byte) {
		_, west := newClusters(t)
		c := tabletest.PlaceAt(1, lockcmd.Serving)
		c.Settings = page
		west.Send([]lockcmd.Command{&lockcmd.ImportTombstones{Namespace: lockcmd.DefaultNamespace, Generation: 1, Page: page}, c, tabletest.PlaceAt(1, lockcmd.Serving), tryName("a")})
		if west.Restored(t).Hash() != west.Hash() {
			t.Error("the hash changed in a restore")
		}
	})
}
