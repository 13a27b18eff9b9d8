package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The encoding of semantics version 0; see locktable/v0.go.

const (
	// MinTokenFloor is the lowest token floor of a Bootstrap. That of 9e9b5447 has none, so its tokens start at 1.
	MinTokenFloor = lockcmd.EpochOrigin * lockcmd.TokensPerEpoch

	MaxEpochV0 = 1<<31 - 1

	// VersionAfterV0 is the version that a migration activates. 9e9b5447 refuses its entries as too new.
	VersionAfterV0 = lockcmd.Version2
)

func (st *State) IsV0() bool { return st.Globals.Version == 0 }

func (st *State) EnterV0() {
	st.Store.Touch(st.Globals.Header())
	st.Globals.Version, st.Store.V0 = 0, true
}

// InGraceV0 reports whether the grace period stops grants to requests that are not suspended.
func (st *State) InGraceV0() bool { return st.IsV0() && st.InGrace() }

func SuspensionOfV0(frozen, deferred bool) Suspension {
	switch {
	case frozen && deferred:
		return FrozenDeferredV0
	case frozen:
		return FrozenV0
	case deferred:
		return ByDeclaration
	}
	return NotSuspended
}

// NonceBytes returns the counted size of a cancelled nonce.
func (st *State) NonceBytes(n *Nonce) int64 {
	const nonceSizeV0 = 256
	if st.IsV0() {
		return n.Bytes() - nonceSize + nonceSizeV0
	}
	return n.Bytes()
}

const (
	ExtFrozenV0   encoding.ExtensionTag = 15 // has no value
	ExtDeferredV0 encoding.ExtensionTag = 18 // has no value
	ExtShardingV0 encoding.ExtensionTag = 19
)

// Encode appends an entity's record in the encoding of the table's version.
func (st *EntityStore) Encode(of Entity, to []byte) []byte {
	if !st.V0 {
		return of.Encode(to)
	}
	var e encoding.Encoder
	switch of := of.(type) {
	case *Globals:
		g := *of
		g.Version, g.Sharding, g.DirectoryRevision, g.APITokenVersion = lockcmd.InitialVersion, lockcmd.Sharding{}, 0, 0
		e.Encoder = g.Encode(to)
		tag := len(e.Encoder)
		of.encodeSharding(&e)
		if len(e.Encoder) > tag {
			e.Encoder[tag] = byte(ExtShardingV0)
		}
	case *Grant:
		g, extras := *of, *of.GrantExtras
		g.GrantExtras, extras.Notice = &extras, nil
		e.Encoder = g.Encode(to)
		if n := of.Notice; e.Extension(encoding.ExtReleaseNotice, n != nil) {
			e.Bool(n.ByOperator)
			e.Text(n.Reason)
			e.Int(n.Deadline)
		}
	case *Request:
		r := *of
		r.Suspension, r.Groups = NotSuspended, nil
		e.Encoder = r.Encode(to)
		e.Extension(ExtFrozenV0, of.Suspension >= FrozenV0)
		e.Extension(ExtDeferredV0, of.IsDeferred())
		if e.Extension(encoding.ExtGroups, len(of.Groups) > 0) {
			e.Strings(of.Groups)
		}
	case *BacklogItem:
		item := *of
		item.Turn = 0
		if item.Kind != ItemPendingGrants {
			item.Namespace = ""
		}
		record := item.Encode(to)
		return record[:len(record)-3] // without turn, name and mode
	case *StoredPlacement:
		p := *of
		p.State = SwapStateV0(p.State)
		record := p.Encode(to)
		return record[:len(record)-2] // without the progress of an import
	default:
		return of.Encode(to)
	}
	return e.Encoder
}

// SwapStateV0 converts a state to or from its number in version 0, where Lapsed precedes Revoking.
func SwapStateV0(s lockcmd.PlacementState) lockcmd.PlacementState {
	if s == lockcmd.Revoking || s == lockcmd.Lapsed {
		return lockcmd.Revoking + lockcmd.Lapsed - s
	}
	return s
}
