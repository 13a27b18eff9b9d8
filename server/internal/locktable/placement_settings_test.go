package locktable

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// newClusters returns a directory cluster with session 1, and an empty member with another cluster time.
func newClusters(tb testing.TB) (east, west *fixture) {
	east, west = newFixture(1), newFixture(0)
	west.index = day
	east.mustApply(tb, &lockcmd.EnableSharding{Name: "east", IsDirectory: true}, lockcmd.Done)
	west.mustApply(tb, &lockcmd.EnableSharding{Name: "west"}, lockcmd.Done)
	west.mustApply(tb, &lockcmd.Reconcile{}, lockcmd.Done)
	return east, west
}

func placeAt(generation uint64, state lockcmd.PlacementState) *lockcmd.SetPlacement {
	return &lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: lockcmd.DefaultNamespace, Generation: generation, State: state}}
}

// handOver seals the default namespace, and returns the command that activates it elsewhere.
func (f *fixture) handOver(tb testing.TB) *lockcmd.SetPlacement {
	generation := f.Placement(lockcmd.DefaultNamespace).Generation
	f.mustApply(tb, placeAt(generation, lockcmd.Revoking), lockcmd.Done)
	f.finishBacklogs()
	f.mustApply(tb, placeAt(generation, lockcmd.Sealed), lockcmd.Done)
	c := placeAt(generation+1, lockcmd.Serving)
	c.TokenFloor, c.Settings = f.TokenCounter(), f.ExportSettings(lockcmd.DefaultNamespace)
	return c
}

func (f *fixture) finishBacklogs() (batches int) {
	for ; f.hasBacklog(); batches++ {
		f.apply(nil)
	}
	return batches
}

// pages returns the commands that import the tombstones of the default namespace.
func (f *fixture) pages(generation uint64, pageBytes int) (commands []*lockcmd.ImportTombstones) {
	for page := f.ExportTombstones(lockcmd.DefaultNamespace, 0, pageBytes); page.Data != nil; page = f.ExportTombstones(lockcmd.DefaultNamespace, page.Last, pageBytes) {
		commands = append(commands, &lockcmd.ImportTombstones{Namespace: lockcmd.DefaultNamespace, Generation: generation, Index: uint32(len(commands)), Page: page.Data})
	}
	return commands
}

// moveTo sends every command twice, and restores the target from a snapshot between the two.
func (f *fixture) moveTo(t *testing.T, target *fixture) {
	c := f.handOver(t)
	for _, page := range f.pages(c.Placement.Generation, 1) {
		target.mustApply(t, page, lockcmd.Done)
		target.Table = target.restored(t)
		target.mustApply(t, page, lockcmd.Done)
	}
	target.mustApply(t, c, lockcmd.Done)
	target.mustApply(t, c, lockcmd.Done)
	f.mustApply(t, placeAt(c.Placement.Generation, lockcmd.Away), lockcmd.Done)
	f.Table, target.Table = f.restored(t), target.restored(t)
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
	job := east.acquireX(1, "", "jobs/daily")
	job.MinHold = 2 * day
	east.mustApply(t, &lockcmd.Release{Caller: east.caller(1, 9), Grant: east.mustApply(t, job, lockcmd.Granted).Grant.ID}, lockcmd.Done)
	east.mustApply(t, tryClaim(permitsOf("pool", 2, 3)), lockcmd.Granted)
	revoked := east.mustApply(t, tryName("a"), lockcmd.Granted).Grant
	east.moveTo(t, west)
	west.moveTo(t, east)
	east.moveTo(t, west)
	if len(east.tombstones) != 0 || len(west.tombstones) != 3 {
		t.Errorf("the source has %d tombstones and the target %d, want 0 and 3", len(east.tombstones), len(west.tombstones))
	}
	west.index += 9900
	west.mustApply(t, tryName("a"), lockcmd.Suspended)
	west.mustApply(t, tryClaim(permitsOf("pool", 2, 3)), lockcmd.Suspended)
	west.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), lockcmd.Granted)
	west.index += 100
	if got := west.mustApply(t, tryName("a"), lockcmd.Granted).Grant.Token; got <= revoked.Token {
		t.Errorf("got token %d, want more than %d", got, revoked.Token)
	}
	west.index += day
	west.mustApply(t, tryName("jobs"), lockcmd.Held)
	west.index += day
	west.mustApply(t, tryName("jobs"), lockcmd.Granted)
}

// HF-30.7
func TestMoveCarriesPolicyAndFreezes(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:a"), lockcmd.Done)
	east.mustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "db", Reason: "repairs"}, lockcmd.Done)
	west.mustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:prepared"), lockcmd.Done)
	east.moveTo(t, west)
	for principal, want := range map[string]lockcmd.Outcome{"token:a": lockcmd.Done, "token:prepared": lockcmd.Done, "token:b": lockcmd.Rejected} {
		west.mustApply(t, &lockcmd.OpenSession{Principal: principal, Namespace: lockcmd.DefaultNamespace, TTL: day}, want)
	}
	if got := west.mustApply(t, tryName("db/1"), lockcmd.Suspended).Blockers[0].Reason; got != "repairs" {
		t.Errorf("got the reason %q, want that of the freeze", got)
	}
	if left := east.admission.Policy.Document(); left.Size() != 0 || east.freezeCount != 0 {
		t.Errorf("the source kept %+v and %d freezes", left, east.freezeCount)
	}
}

// HF-15.4: the previous policy survives a snapshot, and undoes the last lockcmd.SetPolicy without undoing a later move.
func TestPreviousPolicyFollowsMoves(t *testing.T) {
	east, west := newClusters(t)
	both := allowLocking(lockcmd.DefaultNamespace, "token:moved")
	both.Policy.Quotas = []policy.Quota{{Namespace: "stays", Rate: 1}}
	east.mustApply(t, both, lockcmd.Done)
	east.mustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:moved"), lockcmd.Done)
	west.mustApply(t, &lockcmd.SetPolicy{Policy: policy.Document{Audit: []policy.AuditRule{{Namespace: "own"}}}}, lockcmd.Done)
	west.mustApply(t, &lockcmd.SetPolicy{Rollback: true}, lockcmd.Done)
	west.mustApply(t, &lockcmd.SetPolicy{}, lockcmd.Done) // identical, so it replaces nothing
	east.moveTo(t, west)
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
	east.mustApply(t, allowLocking(lockcmd.DefaultNamespace, "token:withdrawn"), lockcmd.Done)
	east.mustApply(t, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "db"}, lockcmd.Done)
	east.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), lockcmd.Granted)
	west.mustApply(t, east.handOver(t), lockcmd.Done)
	west.index += day
	west.mustApply(t, &lockcmd.SetPolicy{}, lockcmd.Done)
	west.mustApply(t, &lockcmd.Thaw{Namespace: lockcmd.DefaultNamespace, Prefix: "db"}, lockcmd.Done)
	west.mustApply(t, tryClaim(permitsOf("pool", 1, 1)), lockcmd.Granted)
	west.moveTo(t, east)
	east.mustApply(t, &lockcmd.OpenSession{Principal: "token:withdrawn", Namespace: lockcmd.DefaultNamespace, TTL: day}, lockcmd.Rejected)
	east.mustApply(t, tryName("db"), lockcmd.Granted)
	east.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), lockcmd.Suspended)
}

// HF-30.7
func TestImportThatDoesNotFitChangesNothing(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, allowLocking("*", "token:a"), lockcmd.Done)
	east.mustApply(t, tryName("a"), lockcmd.Granted)
	full := &lockcmd.SetPolicy{}
	for i := range policy.MaxRoles {
		full.Policy.Roles = append(full.Policy.Roles, policy.Role{Name: fmt.Sprint(i)})
	}
	west.mustApply(t, full, lockcmd.Done)
	c := east.handOver(t)
	detail := west.mustApply(t, c, lockcmd.Rejected).Err.Error()
	if err := west.CheckImport(lockcmd.DefaultNamespace, c.Settings); err == nil || err.Error() != detail || !strings.Contains(detail, "roles: 1001") {
		t.Errorf("got %v and %q, want both to name the limit on roles", err, detail)
	}
	if west.Placements() != nil || west.TokenCounter() != 0 {
		t.Errorf("the refused import changed the table:\n%s", west.Dump())
	}
	if east.CheckImport("other", c.Settings) == nil {
		t.Error("the settings of one namespace were accepted for another")
	}
}

// No valid policy is known to become invalid without a namespace, so the test damages one.
func TestDepartureIsRefusedIfRemainingPolicyIsInvalid(t *testing.T) {
	east, _ := newClusters(t)
	east.mustApply(t, allowLocking("*", "token:a"), lockcmd.Done)
	east.admission.Policy.Document().Roles[0].Name = ""
	if err := east.mustApply(t, placeAt(1, lockcmd.Away), lockcmd.Rejected).Err; err == nil || !strings.Contains(err.Error(), "roles[0].name") {
		t.Errorf("got %v, want an error that names the role", err)
	}
	if east.Placements() != nil {
		t.Errorf("the refused command changed the table:\n%s", east.Dump())
	}
}

// HF-30.7: a declined generation can never be served.
func TestDeclinedNamespaceStaysAway(t *testing.T) {
	east, west := newClusters(t)
	c := east.handOver(t)
	damaged := *c
	damaged.Settings, damaged.MayDecline = c.Settings[:1], true
	west.mustApply(t, &damaged, lockcmd.Rejected)
	west.mustApply(t, c, lockcmd.Done)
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
		last = east.mustApply(t, &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: day, Claims: largestClaims(i), GrantOptions: lockcmd.GrantOptions{MinHold: day}}, lockcmd.Granted)
		if _, err := east.CheckExport(lockcmd.DefaultNamespace, true); (err == nil) != (i < fitting) {
			t.Fatalf("with %d grants, got %v", i+1, err)
		}
	}
	if err := east.mustApply(t, placeAt(0, lockcmd.Revoking), lockcmd.Rejected).Err; !strings.Contains(err.Error(), "at most 32768 KiB") {
		t.Errorf("got %v, want the limit", err)
	}
	east.mustHold(t, fitting+1)
	for _, s := range east.liveSessionsIn(lockcmd.DefaultNamespace) {
		east.mustApply(t, &lockcmd.CloseSession{Session: s.id}, lockcmd.Done)
	}
	east.finishBacklogs()
	east.mustApply(t, placeAt(0, lockcmd.Sealed), lockcmd.Rejected)
	east.mustApply(t, &lockcmd.ClearTombstone{Namespace: lockcmd.DefaultNamespace, Grant: last.Grant.ID, Name: largestClaims(fitting)[0].Name}, lockcmd.Done)
	east.mustApply(t, placeAt(0, lockcmd.Sealed), lockcmd.Done)
	page := east.ExportTombstones(lockcmd.DefaultNamespace, 0, ExportPageBytes).Data
	if got, err := decodeTombstones(lockcmd.DefaultNamespace, page); len(page) > 64<<10 || len(got) != 1 || err != nil {
		t.Errorf("got a page of %d bytes with %d tombstones (%v), want one below 64 KiB", len(page), len(got), err)
	}
}

// HF-30.14
func TestMoveCarriesManyTombstonesInBoundedBatches(t *testing.T) {
	const count = 30_000
	east, west := newClusters(t)
	for i := range count {
		east.mustApply(t, east.acquireX(1, "", fmt.Sprint("daily/", i)), lockcmd.Granted)
	}
	c := east.handOver(t)
	for _, page := range east.pages(1, ExportPageBytes) {
		_, before := west.Remaining(lockcmd.DefaultNamespace)
		west.mustApply(t, page, lockcmd.Done)
		if _, after := west.Remaining(lockcmd.DefaultNamespace); page.Size() > ExportPageBytes || after-before > 5000 {
			t.Fatalf("a page has %d bytes and %d tombstones", page.Size(), after-before)
		}
	}
	west.mustApply(t, c, lockcmd.Done)
	east.mustApply(t, placeAt(1, lockcmd.Away), lockcmd.Done)
	east.Table = east.restored(t)
	if batches := east.finishBacklogs(); batches < count/lockcmd.DefaultTuning.BatchWork-1 || len(east.tombstones) != 0 || len(west.tombstones) != count {
		t.Errorf("after %d batches, the source has %d tombstones and the target %d", batches, len(east.tombstones), len(west.tombstones))
	}
}

// HF-30.14
func TestImportOfTombstonesIsOrdered(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, tryName("a"), lockcmd.Granted)
	east.mustApply(t, &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: day, Claims: []lockcmd.Claim{{Name: "b", Mode: lockcmd.X}}}, lockcmd.Granted)
	c := east.handOver(t)
	early, late := east.pages(1, 1), east.pages(2, 1)
	want := func(count int) {
		t.Helper()
		if _, got := west.Remaining(lockcmd.DefaultNamespace); got != count {
			t.Fatalf("got %d tombstones, want %d", got, count)
		}
	}
	west.mustApply(t, early[1], lockcmd.Rejected)
	west.mustApply(t, early[0], lockcmd.Done)
	west.mustApply(t, early[1], lockcmd.Done)
	want(2)

	// A later attempt replaces the tombstones, so the earlier one must not serve with what is left.
	west.mustApply(t, late[0], lockcmd.Done)
	west.mustApply(t, early[1], lockcmd.Done)
	west.mustApply(t, c, lockcmd.Done)
	west.mustApply(t, tryName("b"), lockcmd.Rejected)
	want(1)

	late[1].Age = day - 5000
	west.mustApply(t, late[1], lockcmd.Done)
	west.mustApply(t, placeAt(2, lockcmd.Serving), lockcmd.Done)
	west.mustApply(t, tryName("b"), lockcmd.Suspended)
	west.index += 5000
	west.mustApply(t, tryName("b"), lockcmd.Granted)
}

// HF-16.11
func TestCheckRoom(t *testing.T) {
	_, west := newClusters(t)
	west.mustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 1000}}, lockcmd.Done)
	if fits, exceeds := west.CheckRoom(1000), west.CheckRoom(1001); fits != nil || exceeds == nil {
		t.Errorf("got %v and %v, want only the second to fail", fits, exceeds)
	}
	west.mustApply(t, &lockcmd.SetMemoryFull{Full: true}, lockcmd.Done)
	if west.CheckRoom(0) == nil {
		t.Error("a cluster whose memory is full has room")
	}
}

// FuzzImport checks that no export can corrupt the table. The seeds damage each byte of a valid one.
func FuzzImport(f *testing.F) {
	east, _ := newClusters(f)
	east.apply([]lockcmd.Command{
		allowLocking("*", "token:a"), tryName("a/b"), tryClaim(permitsOf("p", 1, 2)),
		&lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "b"}, &lockcmd.Freeze{Namespace: lockcmd.DefaultNamespace, Prefix: "c"},
	})
	for _, valid := range [][]byte{east.handOver(f).Settings, east.pages(1, ExportPageBytes)[0].Page} {
		for i := range valid {
			f.Add(valid[:i])
			f.Add(slices.Concat(valid[:i], []byte{valid[i] ^ 1}, valid[i+1:]))
		}
	}
	f.Fuzz(func(t *testing.T, page []byte) {
		_, west := newClusters(t)
		c := placeAt(1, lockcmd.Serving)
		c.Settings = page
		west.apply([]lockcmd.Command{&lockcmd.ImportTombstones{Namespace: lockcmd.DefaultNamespace, Generation: 1, Page: page}, c, placeAt(1, lockcmd.Serving), tryName("a")})
		if west.restored(t).Hash() != west.Hash() {
			t.Error("the hash changed in a restore")
		}
	})
}
