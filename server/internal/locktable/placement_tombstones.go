package locktable

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Export and import of the tombstones of a namespace (HF-30.14).
//
// They can far exceed a log entry, so they travel in pages. A sealed namespace gains no tombstones, so its
// pages can be read at different times. The target adds them before the placement that makes it serve.

const (
	// MaxExportBytes limits the sum of exportSize over the tombstones of a move.
	MaxExportBytes = 32 << 20
	// ExportPageBytes is the sum of exportSize after which a page ends.
	ExportPageBytes = 256 << 10
	// MaxExportPages counts the pages of the largest export, including that of the settings.
	MaxExportPages = 1 + MaxExportBytes/ExportPageBytes
	// maxDecodedPageBytes leaves room for a last tombstone of 64 names, each with the most ancestors.
	maxDecodedPageBytes = 2 << 20

	// exportOverhead exceeds the encoded size of a tombstone or claim without its strings.
	exportOverhead = 16

	// maxExportedDuration exceeds every lock delay and minimum hold, and rules out an overflow.
	maxExportedDuration lockcmd.Millis = 366 * 24 * 3600 * 1000
)

// exportSize bounds both the encoded size of a tombstone and the work of importing it.
func exportSize(ts *state.Tombstone) int {
	size := exportOverhead + len(ts.Principal)
	for _, c := range ts.Claims {
		size += exportOverhead + len(c.Name) + len(c.Slots)
	}
	return size
}

// tombstonesToExport yields the tombstones of a namespace that still block something, in ID order.
func (t *engine) tombstonesToExport(namespace string, after lockcmd.GrantID) iter.Seq[*state.Tombstone] {
	return func(yield func(*state.Tombstone) bool) {
		if ns := t.state.Namespaces[namespace]; ns != nil {
			ns.Tombstones.Ascend(after+1, func(_ lockcmd.GrantID, ts *state.Tombstone) bool {
				return ts.Deadline <= t.state.Globals.Time || len(ts.Claims) == 0 || yield(ts)
			})
		}
	}
}

// tombstonesAfterRevocation yields the tombstones that a revocation of all grants would leave. The caller must
// not retain them.
func (t *engine) tombstonesAfterRevocation(namespace string) iter.Seq[*state.Tombstone] {
	return func(yield func(*state.Tombstone) bool) {
		ns, ts := t.state.Namespaces[namespace], &state.Tombstone{}
		if ns == nil {
			return
		}
		for s := ns.Holding.First; s != nil; s = s.HoldingLinks.Next {
			for g := range s.EachGrant() {
				ts.Principal, ts.Claims = s.Principal, ts.Claims[:0]
				for held := range g.EachHold() {
					ts.Claims = append(ts.Claims, t.state.LockOf(held).ClaimOf(g, held.Mode))
				}
				if !yield(ts) {
					return
				}
			}
		}
	}
}

func (t *engine) CheckExport(namespace string, revoke bool) (memory int64, err error) {
	count, size := 0, 0
	add := func(ts *state.Tombstone) bool {
		count, size, memory = count+1, size+exportSize(ts), memory+ts.Bytes()
		return true
	}
	t.tombstonesToExport(namespace, 0)(add)
	if revoke {
		t.tombstonesAfterRevocation(namespace)(add)
	}
	if size > MaxExportBytes {
		return 0, fmt.Errorf("the move would carry %d minimum holds, lock delays and revoked locks in %d KiB; at most %d KiB", count, size>>10, MaxExportBytes>>10)
	}
	return memory, nil
}

func (t *engine) CheckRoom(memory int64) error {
	switch capacity := int64(t.state.Globals.Capacity.Bytes); {
	case t.state.Globals.MemoryFull:
		return errors.New("its memory is full")
	case capacity > 0 && memory > max(0, capacity-t.state.Memory.Bytes):
		return fmt.Errorf("the minimum holds, lock delays and revoked locks need %d KiB of memory, and %d KiB are free", memory>>10, max(0, capacity-t.state.Memory.Bytes)>>10)
	}
	return nil
}

// TombstonePage is a part of the tombstones of a namespace.
type TombstonePage struct {
	Data    []byte          // empty if no tombstone remains
	Last    lockcmd.GrantID // ID of the last tombstone
	Longest lockcmd.Millis  // longest remaining time
}

func (t *engine) ExportTombstones(namespace string, after lockcmd.GrantID, pageBytes int) (page TombstonePage) {
	var tombstones []*state.Tombstone
	for ts := range t.tombstonesToExport(namespace, after) {
		tombstones, page.Last, page.Longest = append(tombstones, ts), ts.Grant, max(page.Longest, ts.Deadline-t.state.Globals.Time)
		pageBytes -= exportSize(ts)
		if pageBytes <= 0 {
			break
		}
	}
	if len(tombstones) == 0 {
		return page
	}
	e := &encoding.Encoder{}
	e.Uint(exportFormat(slices.ContainsFunc(tombstones, needsVersion4)))
	e.Text(namespace)
	encoding.EncodeList(e, tombstones, func(e *encoding.Encoder, ts *state.Tombstone) {
		e.Text(ts.Principal)
		e.Int(ts.Deadline - t.state.Globals.Time)
		e.Bool(ts.MinHold)
		e.Bool(ts.Imposed)
		// Ancestors repeat most of a name. Omitting the shared prefix keeps the largest tombstone below 64 KiB.
		previous := ""
		encoding.EncodeList(e, ts.Claims, func(e *encoding.Encoder, c lockcmd.Claim) {
			shared := 0
			for shared < min(len(previous), len(c.Name)) && previous[shared] == c.Name[shared] {
				shared++
			}
			previous, c.Name = c.Name, c.Name[shared:]
			e.Uint(uint64(shared))
			e.Claim(c)
		})
	})
	page.Data = e.Encoder
	return page
}

// needsVersion4 reports whether a tombstone has a numbered claim, or more permits than its semaphore has kept.
func needsVersion4(ts *state.Tombstone) bool {
	return slices.ContainsFunc(ts.Claims, func(c lockcmd.Claim) bool { return c.Numbered || c.Take > c.Permits })
}

// hasValidPermits checks the counts of an imported claim.
func hasValidPermits(c lockcmd.Claim) bool {
	switch slots := c.Slots.List(); {
	case c.HasUnknownSlots():
		return c.Take == c.Permits && c.Take > 0
	case c.Numbered:
		return len(slots) == int(c.Take) && len(slots) <= lockcmd.MaxSlots && c.Permits > 0 && lockcmd.NewSlots(slots...) == c.Slots
	}
	return c.Take == 0 || c.Permits > 0
}

// decodeTombstones returns tombstones without IDs, whose deadlines are relative to now. It checks what the
// table's data structures rely on, because an export comes from another cluster.
func decodeTombstones(version uint32, namespace string, page []byte) ([]*state.Tombstone, error) {
	d, size := encoding.NewDecoder(string(page)), 0
	format := d.Uint()
	d.FailIf(d.BorrowText() != namespace)
	tombstones := encoding.DecodeList(d, func(d *encoding.Decoder) *state.Tombstone {
		ts, previous := &state.Tombstone{Namespace: namespace, Principal: d.Text(), Deadline: d.Int(), MinHold: d.Bool(), Imposed: d.Bool()}, ""
		// The claims need not include their ancestors: the tombstone of a waiting conversion has only the
		// claims that would change (HF-23.2).
		ts.Claims = encoding.DecodeList(d, func(d *encoding.Decoder) lockcmd.Claim {
			shared := d.Uint()
			d.FailIf(shared > uint64(len(previous)) || size > maxDecodedPageBytes)
			if d.Failed() {
				return lockcmd.Claim{}
			}
			c := d.Claim(previous[:shared] + d.Text())
			d.FailIf(c.Mode == lockcmd.None || !hasValidPermits(c) || c.Name <= previous || lockname.Validate(c.Name) != nil)
			previous, size = c.Name, size+exportOverhead+len(c.Name)+len(c.Slots)
			return c
		})
		d.FailIf(len(ts.Claims) == 0 || ts.Deadline <= 0 || ts.Deadline > maxExportedDuration)
		return ts
	})
	if !d.Done() || !isImportable(format, slices.ContainsFunc(tombstones, needsVersion4), version) {
		return nil, errMalformedExport
	}
	return tombstones, nil
}

// importGeneration returns the generation for which a namespace is importing tombstones, or 0. Commands for earlier
// generations have no effect, because they would serve it with only some of the pages, or discard those.
func (t *engine) importGeneration(namespace string) uint64 {
	if p := t.state.Placements[namespace]; p != nil {
		return p.ImportGeneration
	}
	return 0
}

func (t *engine) ImportedPages(namespace string, generation uint64) uint32 {
	if p := t.state.Placements[namespace]; p != nil && p.ImportGeneration == generation {
		return p.ImportedPages
	}
	return 0
}

func (t *engine) importTombstones(c *lockcmd.ImportTombstones) {
	if !t.requireGuard(c.Guard) {
		return
	}
	namespace := strings.Clone(c.Namespace)
	p, next := t.Placement(namespace), t.ImportedPages(namespace, c.Generation)
	// A namespace that is served got its tombstones when it arrived.
	if c.Generation <= p.Generation || c.Generation < t.importGeneration(namespace) || c.Index < next || t.state.Admission.Serves(namespace) {
		t.succeed()
		return
	}
	tombstones, err := decodeTombstones(t.state.BatchVersion, namespace, c.Page)
	switch {
	case err != nil:
	case c.Age < 0 || lockname.ValidateNamespace(namespace) != nil:
		err = errors.New("invalid namespace or age")
	case c.Index > next:
		err = fmt.Errorf("page %d of the tombstones is missing", next)
	}
	if err != nil {
		t.refuse(err)
		return
	}
	t.succeed()
	t.replacePlacement(&state.StoredPlacement{Placement: p, ArrivedAt: t.state.Admission.ArrivedAt(namespace), ImportGeneration: c.Generation, ImportedPages: next + 1})
	if c.Index == 0 { // Any tombstones are from an earlier stay or attempt, so the export has those that matter.
		t.dropTombstonesLater(namespace)
	}
	for _, ts := range tombstones {
		if ts.Deadline > c.Age {
			ts.Deadline += t.state.Globals.Time - c.Age
			ts.Imposed = ts.Imposed || c.Imposed
			t.addImportedTombstone(ts)
		}
	}
}

func (t *engine) addImportedTombstone(ts *state.Tombstone) {
	ns := t.state.EnsureNamespace(ts.Namespace)
	for i, c := range ts.Claims {
		if size := t.state.Admission.Policy.Resize(ts.Namespace, c.Name); size != 0 && c.TakesPermits() {
			c = state.ResizedTombstoneClaim(c, size)
			ts.Claims[i] = c
		}
		// A semaphore has one size. If a local tombstone has fixed another, block the whole name.
		if l := ns.Find(c.Name); c.TakesPermits() && l != nil && l.Semaphore != nil && l.Semaphore.Permits != c.Permits {
			ts.Claims[i] = lockcmd.Claim{Name: c.Name, Mode: lockcmd.X}
		}
	}
	ts.Grant = lockcmd.GrantID(t.state.NextToken())
	t.state.AttachTombstone(ts)
	t.state.Store.Add(ts)
}

// dropTombstonesLater removes the present tombstones of a namespace through the backlog.
func (t *engine) dropTombstonesLater(namespace string) {
	if ns := t.state.Namespaces[namespace]; ns != nil {
		if last, _, ok := ns.Tombstones.Max(); ok {
			t.state.EnqueueBacklog(ns, &state.BacklogItem{Kind: state.ItemDropTombstones, Grant: last})
		}
	}
}

// nextTombstoneToDrop returns the next target of an state.ItemDropTombstones, or nil.
func (t *engine) nextTombstoneToDrop(item *state.BacklogItem) *state.Tombstone {
	if ns := t.state.Namespaces[item.Namespace]; ns != nil {
		if first, ts, ok := ns.Tombstones.Min(); ok && first <= item.Grant {
			return ts
		}
	}
	return nil
}
