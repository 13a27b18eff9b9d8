package locktable

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// newClusters returns a directory cluster with session 1, and an empty member with another cluster time.
func newClusters(tb testing.TB) (east, west *fixture) {
	east, west = newFixture(1), newFixture(0)
	west.index = day
	east.mustApply(tb, &EnableSharding{Name: "east", IsDirectory: true}, Done)
	west.mustApply(tb, &EnableSharding{Name: "west"}, Done)
	west.mustApply(tb, &Reconcile{}, Done)
	return east, west
}

func placeAt(generation uint64, state PlacementState) *SetPlacement {
	return &SetPlacement{Placement: Placement{Namespace: DefaultNamespace, Generation: generation, State: state}}
}

// handOver seals the default namespace, and returns the command that activates it elsewhere.
func (f *fixture) handOver(tb testing.TB) *SetPlacement {
	generation := f.Placement(DefaultNamespace).Generation
	f.mustApply(tb, placeAt(generation, Revoking), Done)
	f.finishBacklogs()
	f.mustApply(tb, placeAt(generation, Sealed), Done)
	c := placeAt(generation+1, Serving)
	c.TokenFloor, c.Settings = f.TokenCounter(), f.ExportSettings(DefaultNamespace)
	return c
}

func (f *fixture) finishBacklogs() (batches int) {
	for ; f.hasBacklog(); batches++ {
		f.apply(nil)
	}
	return batches
}

// pages returns the commands that import the tombstones of the default namespace.
func (f *fixture) pages(generation uint64, pageBytes int) (commands []*ImportTombstones) {
	for page := f.ExportTombstones(DefaultNamespace, 0, pageBytes); page.Data != nil; page = f.ExportTombstones(DefaultNamespace, page.Last, pageBytes) {
		commands = append(commands, &ImportTombstones{Namespace: DefaultNamespace, Generation: generation, Index: uint32(len(commands)), Page: page.Data})
	}
	return commands
}

// moveTo sends every command twice, and restores the target from a snapshot between the two.
func (f *fixture) moveTo(t *testing.T, target *fixture) {
	c := f.handOver(t)
	for _, page := range f.pages(c.Placement.Generation, 1) {
		target.mustApply(t, page, Done)
		target.Table = target.restored(t)
		target.mustApply(t, page, Done)
	}
	target.mustApply(t, c, Done)
	target.mustApply(t, c, Done)
	f.mustApply(t, placeAt(c.Placement.Generation, Away), Done)
	f.Table, target.Table = f.restored(t), target.restored(t)
}

func tryClaim(c Claim) *Acquire {
	return &Acquire{Namespace: DefaultNamespace, TTL: 10_000, Claims: []Claim{c}}
}

func tryName(name string) *Acquire { return tryClaim(Claim{Name: name, Mode: X}) }

func allowLocking(namespace string, subjects ...string) *SetPolicy {
	rules := []policy.Rule{{Actions: []string{"lock"}, Namespace: namespace}}
	return &SetPolicy{Policy: policy.Document{Roles: []policy.Role{{Name: "workers", Subjects: subjects, Rules: rules}}}}
}

// HF-30.5, HF-30.7, HF-30.8, HF-4.14
func TestMoveCarriesTombstones(t *testing.T) {
	east, west := newClusters(t)
	job := east.acquireX(1, "", "jobs/daily")
	job.MinHold = 2 * day
	east.mustApply(t, &Release{Caller: east.caller(1, 9), Grant: east.mustApply(t, job, Granted).Grant.ID}, Done)
	east.mustApply(t, tryClaim(permitsOf("pool", 2, 3)), Granted)
	revoked := east.mustApply(t, tryName("a"), Granted).Grant
	east.moveTo(t, west)
	west.moveTo(t, east)
	east.moveTo(t, west)
	if len(east.tombstones) != 0 || len(west.tombstones) != 3 {
		t.Errorf("the source has %d tombstones and the target %d, want 0 and 3", len(east.tombstones), len(west.tombstones))
	}
	west.index += 9900
	west.mustApply(t, tryName("a"), Suspended)
	west.mustApply(t, tryClaim(permitsOf("pool", 2, 3)), Suspended)
	west.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), Granted)
	west.index += 100
	if got := west.mustApply(t, tryName("a"), Granted).Grant.Token; got <= revoked.Token {
		t.Errorf("got token %d, want more than %d", got, revoked.Token)
	}
	west.index += day
	west.mustApply(t, tryName("jobs"), Held)
	west.index += day
	west.mustApply(t, tryName("jobs"), Granted)
}

// HF-30.7
func TestMoveCarriesPolicyAndFreezes(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, allowLocking(DefaultNamespace, "token:a"), Done)
	east.mustApply(t, &Freeze{Namespace: DefaultNamespace, Prefix: "db", Reason: "repairs"}, Done)
	west.mustApply(t, allowLocking(DefaultNamespace, "token:prepared"), Done)
	east.moveTo(t, west)
	for principal, want := range map[string]Outcome{"token:a": Done, "token:prepared": Done, "token:b": Rejected} {
		west.mustApply(t, &OpenSession{Principal: principal, Namespace: DefaultNamespace, TTL: day}, want)
	}
	if got := west.mustApply(t, tryName("db/1"), Suspended).Blockers[0].Reason; got != "repairs" {
		t.Errorf("got the reason %q, want that of the freeze", got)
	}
	if left := east.admission.Policy.Document(); left.Size() != 0 || east.freezeCount != 0 {
		t.Errorf("the source kept %+v and %d freezes", left, east.freezeCount)
	}
}

// HF-15.4: the previous policy survives a snapshot, and undoes the last SetPolicy without undoing a later move.
func TestPreviousPolicyFollowsMoves(t *testing.T) {
	east, west := newClusters(t)
	both := allowLocking(DefaultNamespace, "token:moved")
	both.Policy.Quotas = []policy.Quota{{Namespace: "stays", Rate: 1}}
	east.mustApply(t, both, Done)
	east.mustApply(t, allowLocking(DefaultNamespace, "token:moved"), Done)
	west.mustApply(t, &SetPolicy{Policy: policy.Document{Audit: []policy.AuditRule{{Namespace: "own"}}}}, Done)
	west.mustApply(t, &SetPolicy{Rollback: true}, Done)
	west.mustApply(t, &SetPolicy{}, Done) // identical, so it replaces nothing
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
	east.mustApply(t, allowLocking(DefaultNamespace, "token:withdrawn"), Done)
	east.mustApply(t, &Freeze{Namespace: DefaultNamespace, Prefix: "db"}, Done)
	east.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), Granted)
	west.mustApply(t, east.handOver(t), Done)
	west.index += day
	west.mustApply(t, &SetPolicy{}, Done)
	west.mustApply(t, &Thaw{Namespace: DefaultNamespace, Prefix: "db"}, Done)
	west.mustApply(t, tryClaim(permitsOf("pool", 1, 1)), Granted)
	west.moveTo(t, east)
	east.mustApply(t, &OpenSession{Principal: "token:withdrawn", Namespace: DefaultNamespace, TTL: day}, Rejected)
	east.mustApply(t, tryName("db"), Granted)
	east.mustApply(t, tryClaim(permitsOf("pool", 1, 3)), Suspended)
}

// HF-30.7
func TestImportThatDoesNotFitChangesNothing(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, allowLocking("*", "token:a"), Done)
	east.mustApply(t, tryName("a"), Granted)
	full := &SetPolicy{}
	for i := range policy.MaxRoles {
		full.Policy.Roles = append(full.Policy.Roles, policy.Role{Name: fmt.Sprint(i)})
	}
	west.mustApply(t, full, Done)
	c := east.handOver(t)
	detail := west.mustApply(t, c, Rejected).Err.Error()
	if err := west.CheckImport(DefaultNamespace, c.Settings); err == nil || err.Error() != detail || !strings.Contains(detail, "roles: 1001") {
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
	east.mustApply(t, allowLocking("*", "token:a"), Done)
	east.admission.Policy.Document().Roles[0].Name = ""
	if err := east.mustApply(t, placeAt(1, Away), Rejected).Err; err == nil || !strings.Contains(err.Error(), "roles[0].name") {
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
	west.mustApply(t, &damaged, Rejected)
	west.mustApply(t, c, Done)
	if got := west.Placement(DefaultNamespace); got.State != Away || got.Generation != 1 {
		t.Errorf("got %+v, want away in generation 1", got)
	}
}

// largestClaims returns the claims with the most and the longest ancestors.
func largestClaims(id int) (claims []Claim) {
	for i := range 64 {
		claims = append(claims, Claim{Name: fmt.Sprintf("%0400d-%02d%s", id, i, strings.Repeat("/x", 31)), Mode: X})
	}
	return claims
}

// HF-30.5, HF-30.6, HF-30.14
func TestRevocationIsRefusedIfTombstonesWouldNotFit(t *testing.T) {
	east, _ := newClusters(t)
	const fitting = 36
	var last Result
	for i := range fitting + 1 {
		last = east.mustApply(t, &Acquire{Namespace: DefaultNamespace, TTL: day, Claims: largestClaims(i), GrantOptions: GrantOptions{MinHold: day}}, Granted)
		if _, err := east.CheckExport(DefaultNamespace, true); (err == nil) != (i < fitting) {
			t.Fatalf("with %d grants, got %v", i+1, err)
		}
	}
	if err := east.mustApply(t, placeAt(0, Revoking), Rejected).Err; !strings.Contains(err.Error(), "at most 32768 KiB") {
		t.Errorf("got %v, want the limit", err)
	}
	east.mustHold(t, fitting+1)
	for _, s := range east.liveSessionsIn(DefaultNamespace) {
		east.mustApply(t, &CloseSession{Session: s.id}, Done)
	}
	east.finishBacklogs()
	east.mustApply(t, placeAt(0, Sealed), Rejected)
	east.mustApply(t, &ClearTombstone{Namespace: DefaultNamespace, Grant: last.Grant.ID, Name: largestClaims(fitting)[0].Name}, Done)
	east.mustApply(t, placeAt(0, Sealed), Done)
	page := east.ExportTombstones(DefaultNamespace, 0, ExportPageBytes).Data
	if got, err := decodeTombstones(DefaultNamespace, page); len(page) > 64<<10 || len(got) != 1 || err != nil {
		t.Errorf("got a page of %d bytes with %d tombstones (%v), want one below 64 KiB", len(page), len(got), err)
	}
}

// HF-30.14
func TestMoveCarriesManyTombstonesInBoundedBatches(t *testing.T) {
	const count = 30_000
	east, west := newClusters(t)
	for i := range count {
		east.mustApply(t, east.acquireX(1, "", fmt.Sprint("daily/", i)), Granted)
	}
	c := east.handOver(t)
	for _, page := range east.pages(1, ExportPageBytes) {
		_, before := west.Remaining(DefaultNamespace)
		west.mustApply(t, page, Done)
		if _, after := west.Remaining(DefaultNamespace); page.Size() > ExportPageBytes || after-before > 5000 {
			t.Fatalf("a page has %d bytes and %d tombstones", page.Size(), after-before)
		}
	}
	west.mustApply(t, c, Done)
	east.mustApply(t, placeAt(1, Away), Done)
	east.Table = east.restored(t)
	if batches := east.finishBacklogs(); batches < count/DefaultTuning.BatchWork-1 || len(east.tombstones) != 0 || len(west.tombstones) != count {
		t.Errorf("after %d batches, the source has %d tombstones and the target %d", batches, len(east.tombstones), len(west.tombstones))
	}
}

// HF-30.14
func TestImportOfTombstonesIsOrdered(t *testing.T) {
	east, west := newClusters(t)
	east.mustApply(t, tryName("a"), Granted)
	east.mustApply(t, &Acquire{Namespace: DefaultNamespace, TTL: day, Claims: []Claim{{Name: "b", Mode: X}}}, Granted)
	c := east.handOver(t)
	early, late := east.pages(1, 1), east.pages(2, 1)
	want := func(count int) {
		t.Helper()
		if _, got := west.Remaining(DefaultNamespace); got != count {
			t.Fatalf("got %d tombstones, want %d", got, count)
		}
	}
	west.mustApply(t, early[1], Rejected)
	west.mustApply(t, early[0], Done)
	west.mustApply(t, early[1], Done)
	want(2)

	// A later attempt replaces the tombstones, so the earlier one must not serve with what is left.
	west.mustApply(t, late[0], Done)
	west.mustApply(t, early[1], Done)
	west.mustApply(t, c, Done)
	west.mustApply(t, tryName("b"), Rejected)
	want(1)

	late[1].Age = day - 5000
	west.mustApply(t, late[1], Done)
	west.mustApply(t, placeAt(2, Serving), Done)
	west.mustApply(t, tryName("b"), Suspended)
	west.index += 5000
	west.mustApply(t, tryName("b"), Granted)
}

// HF-16.11
func TestCheckRoom(t *testing.T) {
	_, west := newClusters(t)
	west.mustApply(t, &SetCapacity{Capacity{Bytes: 1000}}, Done)
	if fits, exceeds := west.CheckRoom(1000), west.CheckRoom(1001); fits != nil || exceeds == nil {
		t.Errorf("got %v and %v, want only the second to fail", fits, exceeds)
	}
	west.mustApply(t, &SetMemoryFull{Full: true}, Done)
	if west.CheckRoom(0) == nil {
		t.Error("a cluster whose memory is full has room")
	}
}

// FuzzImport checks that no export can corrupt the table. The seeds damage each byte of a valid one.
func FuzzImport(f *testing.F) {
	east, _ := newClusters(f)
	east.apply([]Command{
		allowLocking("*", "token:a"), tryName("a/b"), tryClaim(permitsOf("p", 1, 2)),
		&Freeze{Namespace: DefaultNamespace, Prefix: "b"}, &Freeze{Namespace: DefaultNamespace, Prefix: "c"},
	})
	for _, valid := range [][]byte{east.handOver(f).Settings, east.pages(1, ExportPageBytes)[0].Page} {
		for i := range valid {
			f.Add(valid[:i])
			f.Add(slices.Concat(valid[:i], []byte{valid[i] ^ 1}, valid[i+1:]))
		}
	}
	f.Fuzz(func(t *testing.T, page []byte) {
		_, west := newClusters(t)
		c := placeAt(1, Serving)
		c.Settings = page
		west.apply([]Command{&ImportTombstones{Namespace: DefaultNamespace, Generation: 1, Page: page}, c, placeAt(1, Serving), tryName("a")})
		if west.restored(t).Hash() != west.Hash() {
			t.Error("the hash changed in a restore")
		}
	})
}
