package restore

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// differsInV0 reports whether decoding a record needs the version. The loader decodes grants last in any case.
func differsInV0(kind encoding.RecordKind) bool {
	return kind == encoding.RecordRequest || kind == encoding.RecordBacklog || kind == encoding.RecordPlacement
}

func (l *loader) newDecoder(record string) *encoding.Decoder {
	d := encoding.NewDecoder(record[1:])
	d.V0 = l.st.Store.V0
	return d
}

// detectV0 follows the decoding of the globals. Only 9e9b5447 has tokens outside today's range in version 1, unless
// 810b1277 has continued its log and set a capacity.
func (l *loader) detectV0(d *encoding.Decoder) {
	g := &l.st.Globals
	if l.mayBeV0 && g.Version == lockcmd.InitialVersion && g.ClusterID != "" && g.Capacity == (lockcmd.Capacity{}) &&
		(g.TokenCounter < state.MinTokenFloor || lockcmd.IsV0Token(g.TokenCounter)) {
		l.st.EnterV0()
		if d.Extension(state.ExtShardingV0) {
			*d = *encoding.NewDecoder(string(rune(encoding.ExtSharding)) + d.Rest())
			g.DecodeSharding(d)
		}
	}
	l.mayBeV0 = false
}

// namespaceOfV0 returns the namespace of a restored backlog item, or "" if the item is complete.
func namespaceOfV0(st *state.State, item *state.BacklogItem) string {
	switch g := st.Grant(item.Grant); {
	case item.Session != nil:
		return item.Session.Namespace
	case item.Request != nil:
		return item.Request.Session.Namespace
	case item.Tombstone != nil:
		return item.Tombstone.Namespace
	case g != nil:
		return g.Session().Namespace
	}
	return item.Namespace
}
