package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// The encoding of semantics version 0; see v0.go.

const (
	extFrozenV0   extensionTag = 15 // has no value
	extDeferredV0 extensionTag = 18 // has no value
	extShardingV0 extensionTag = 19
)

// encode appends an entity's record in the encoding of the table's version.
func (st *entityStore) encode(of entity, to []byte) []byte {
	if !st.v0 {
		return of.encode(to)
	}
	var e encoder
	switch of := of.(type) {
	case *globals:
		g := *of
		g.version, g.sharding, g.directoryRevision, g.apiTokenVersion = lockcmd.InitialVersion, lockcmd.Sharding{}, 0, 0
		e.Encoder = g.encode(to)
		tag := len(e.Encoder)
		of.encodeSharding(&e)
		if len(e.Encoder) > tag {
			e.Encoder[tag] = byte(extShardingV0)
		}
	case *grant:
		g, extras := *of, *of.grantExtras
		g.grantExtras, extras.notice = &extras, nil
		e.Encoder = g.encode(to)
		if n := of.notice; e.extension(extReleaseNotice, n != nil) {
			e.Bool(n.ByOperator)
			e.Text(n.Reason)
			e.Int(n.Deadline)
		}
	case *request:
		r := *of
		r.suspension, r.groups = notSuspended, nil
		e.Encoder = r.encode(to)
		e.extension(extFrozenV0, of.suspension >= frozenV0)
		e.extension(extDeferredV0, of.isDeferred())
		if e.extension(extGroups, len(of.groups) > 0) {
			e.strings(of.groups)
		}
	case *backlogItem:
		item := *of
		item.turn = 0
		if item.kind != itemPendingGrants {
			item.namespace = ""
		}
		record := item.encode(to)
		return record[:len(record)-3] // without turn, name and mode
	case *storedPlacement:
		p := *of
		p.State = swapStateV0(p.State)
		record := p.encode(to)
		return record[:len(record)-2] // without the progress of an import
	default:
		return of.encode(to)
	}
	return e.Encoder
}

// differsInV0 reports whether decoding a record needs the version. The loader decodes grants last in any case.
func differsInV0(kind recordKind) bool {
	return kind == recordRequest || kind == recordBacklog || kind == recordPlacement
}

func (l *loader) newDecoder(record string) *decoder {
	d := newDecoder(record[1:])
	d.v0 = l.t.store.v0
	return d
}

// detectV0 follows the decoding of the globals. Only 9e9b5447 has tokens outside today's range in version 1, unless
// 810b1277 has continued its log and set a capacity.
func (l *loader) detectV0(d *decoder) {
	g := &l.t.globals
	if l.mayBeV0 && g.version == lockcmd.InitialVersion && g.clusterID != "" && g.capacity == (lockcmd.Capacity{}) &&
		(g.tokenCounter < minTokenFloor || lockcmd.IsV0Token(g.tokenCounter)) {
		l.t.enterV0()
		if d.extension(extShardingV0) {
			*d = *newDecoder(string(rune(extSharding)) + d.Rest())
			g.decodeSharding(d)
		}
	}
	l.mayBeV0 = false
}

// namespaceOfV0 returns the namespace of a restored backlog item, or "" if the item is complete.
func (t *Table) namespaceOfV0(item *backlogItem) string {
	switch g := t.grant(item.grant); {
	case item.session != nil:
		return item.session.namespace
	case item.request != nil:
		return item.request.session.namespace
	case item.tombstone != nil:
		return item.tombstone.namespace
	case g != nil:
		return g.session().namespace
	}
	return item.namespace
}

// swapStateV0 converts a state to or from its number in version 0, where Lapsed precedes Revoking.
func swapStateV0(s lockcmd.PlacementState) lockcmd.PlacementState {
	if s == lockcmd.Revoking || s == lockcmd.Lapsed {
		return lockcmd.Revoking + lockcmd.Lapsed - s
	}
	return s
}

// decodeExportV0 splits an export of version 0 into today's settings, and tombstones whose deadlines are durations.
// settings is nil if the export is malformed.
func decodeExportV0(export []byte) (settings []byte, tombstones []*tombstone) {
	d := newDecoder(string(export))
	d.Uint()
	namespace := d.Text()
	decodeList(d, func(d *decoder) FreezeView { return FreezeView{d.Text(), d.Text(), d.Text(), d.Int()} })
	start := len(export) - len(d.Rest())
	tombstones = decodeList(d, func(d *decoder) *tombstone {
		ts := &tombstone{namespace: namespace, principal: d.Text(), claims: d.claims(), deadline: d.Int(), minHold: d.Bool()}
		d.FailIf(ts.deadline <= 0 || ts.deadline > maxExportedDuration || len(ts.claims) == 0)
		return ts
	})
	if d.Failed() {
		return nil, nil
	}
	return append(export[:start:start], d.Rest()...), tombstones
}

// ConvertExportV0 converts a namespace's export of version 0 to its settings and one page of tombstones.
func ConvertExportV0(namespace string, export []byte) (settings []byte, page TombstonePage) {
	settings, tombstones := decodeExportV0(export)
	t := New()
	for _, ts := range tombstones {
		t.addImportedTombstone(ts)
	}
	return settings, t.ExportTombstones(namespace, 0, MaxExportBytes)
}
