package locktable

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"strings"
)

// SDKs have a new owner for nearly every acquire. An owner with a short key that does not wait, and has one small grant
// and has had no other beside it, is no value of its own: its grant is lone and says everything. It becomes one when it
// asks for something, and leaves when the grant says everything again.

// loneOwner stands for the owner of any lone grant, as far as all are alike: it is none of the others and does not wait.
var loneOwner = owner{grants: soleBit, ownerWaits: &noWaits}

// stranger stands for any owner that neither holds nor waits, and gets a lone grant at once: such a one never becomes a value.
// No grant has its number.
var stranger = owner{self: ownerBit, ownerWaits: &noWaits}

// A session finds by a key the number of a lone grant, or that of an owner with this bit.
const ownerBit = 1 << 31

func (o *owner) entry() uint32 { return uint32(o.self) | ownerBit }

func (s *session) ownerHash(key string) uint32 {
	if k, fits := shorten(key); fits {
		return k.hash(s)
	}
	return hashText(key, uint64(s.id))
}

func (s *session) hashOfOwner(n uint32) uint32 {
	t := s.space.t
	if n&ownerBit != 0 {
		return (*t.owners.at(ownerRef(n &^ ownerBit))).hash
	}
	return t.es.grants.at(grantRef(n)).key.hash(s)
}

// findOwner finds the owner with a key, or else its lone grant; neither if it does not hold or wait.
func (s *session) findOwner(key string, hash uint32) (o *owner, lone *grant) {
	t := s.space.t
	s.owners.find(hash, func(n uint32) bool {
		if n&ownerBit != 0 {
			if it := *t.owners.at(ownerRef(n &^ ownerBit)); it.key == key {
				o = it
			}
		} else if it := t.es.grants.at(grantRef(n)); it.key.is(key) {
			lone = it
		}
		return o != nil || lone != nil
	})
	return o, lone
}

// wouldBeLone tells whether a grant of these claims would say everything of the owner with a key.
func (s *session) wouldBeLone(key string, claims []Claim) bool {
	k, fits := shorten(key)
	if !fits || len(claims) > soleHolds {
		return false
	}
	o, lone := s.findOwner(key, k.hash(s))
	return o == nil && lone == nil
}

// eachGrantOf goes by id through the grants of the owner with a key; none may end meanwhile. For an owner of several it
// walks through those of the session, up to the last of them.
func (s *session) eachGrantOf(key string) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		o, only := s.findOwner(key, s.ownerHash(key))
		if o != nil && o.grants.sole() != 0 {
			only = s.space.t.es.grants.at(o.grants.sole())
		}
		if only != nil {
			yield(only)
			return
		}
		if o == nil || o.grants == 0 {
			return
		}
		left := o.grants.count()
		for g := range s.eachGrant() {
			if g.owner == o.self {
				if left--; !yield(g) || left == 0 {
					return
				}
			}
		}
	}
}

// owner finds or makes the owner with this key. Whoever has done with it lets it leave.
func (s *session) owner(key string) *owner {
	hash := s.ownerHash(key)
	o, lone := s.findOwner(key, hash)
	if o != nil {
		return o
	}
	o = s.space.t.newOwner()
	o.session, o.key, o.hash = s, strings.Clone(key), hash
	if lone == nil {
		s.owners.add(hash, o.entry(), s.hashOfOwner)
		return o
	}
	lone.owner, o.grants = o.self, soleBit|owned(lone.place)
	s.owners.replace(hash, lone.place, o.entry())
	return o
}

func (t *Table) newOwner() *owner {
	o := t.spare
	if o == nil {
		o = new(owner)
	}
	n, place := t.owners.take()
	*o, *place, t.spare = owner{self: n, ownerWaits: &noWaits}, o, nil
	return o
}

// awaits notes one more wait of an owner.
func (o *owner) awaits(r *request) {
	if o.ownerWaits == &noWaits {
		o.ownerWaits = &ownerWaits{}
		o.requests = o.first[:0]
	}
	o.countPlain(-1)
	o.requests = append(o.requests, r)
	o.countPlain(+1)
	o.noteJunction()
}

// awaitsNoMore notes that one has left the order.
func (o *owner) awaitsNoMore(r *request) {
	o.countPlain(-1)
	o.requests = removeRequest(o.requests, r)
	o.countPlain(+1)
	o.noteJunction()
}

// noteJunction lists an owner that waits, and holds something or has another wait, until it waits no more. Every cycle goes through
// such a one (HF-4.4). A table may have thousands of holders and thousands of waiters, and a few of both.
func (o *owner) noteJunction() {
	switch sp := o.session.space; {
	case o.among == 0 && (len(o.requests) > 1 || len(o.requests) == 1 && o.grants != 0):
		sp.junctions = append(sp.junctions, o)
		o.among = int32(len(sp.junctions))
	case o.among != 0 && len(o.requests) == 0:
		last := len(sp.junctions) - 1
		sp.junctions[o.among-1], sp.junctions[last].among = sp.junctions[last], o.among
		sp.junctions, o.among = slices.Delete(sp.junctions, last, last+1), 0
	}
}

// leave forgets an owner that neither holds nor waits, or of which a lone grant says everything. One that never
// waited must not be used after that.
func (o *owner) leave() {
	if o.self == 0 || len(o.requests) > 0 {
		return
	}
	s, t := o.session, o.session.space.t
	switch sole := o.grants.sole(); {
	case o.grants == 0:
		s.owners.remove(o.hash, o.entry(), s.hashOfOwner)
	case sole != 0 && isShort(o.key):
		t.es.grants.at(sole).owner = 0
		s.owners.replace(o.hash, o.entry(), uint32(sole))
	default:
		return
	}
	t.owners.give(o.self)
	o.self = 0
	if o.ownerWaits == &noWaits {
		t.spare = o
	}
}

// belongTo makes a grant one of the owner with a key.
func (g *grant) belongTo(s *session, key string) {
	g.grantTerms = s.noTerms
	g.key, _ = shorten(key)
}

// disown takes a grant that has ended from its owner.
func (t *Table) disown(g *grant) {
	if g.owner == 0 {
		g.of.owners.remove(g.key.hash(g.of), g.place, g.of.hashOfOwner)
		return
	}
	o := *t.owners.at(g.owner)
	if g.owner = 0; g.refs > 0 {
		g.rememberKey(o.key)
	}
	o.grants = o.grants.count() - 1
	o.leave()
}

// rememberKey keeps the key of its owner with a grant that has ended.
func (g *grant) rememberKey(key string) {
	if !isShort(key) {
		g.own().longKey = key
	}
}

// ownerKey is the key of a grant's owner.
func (g *grant) ownerKey() string {
	if key, apart := g.keyApart(); apart {
		return key
	}
	return string(g.key.text())
}

// showKey is ownerKey for events: like their claims, short keys share room that is not used again. It writes, so no view may call it.
func (t *Table) showKey(g *grant) string {
	if key, apart := g.keyApart(); apart {
		return key
	}
	keys := &t.shownKeys
	if keys.Cap()-keys.Len() < shortKeyBytes {
		keys.Reset()
		keys.Grow(shownRoom)
	}
	start := keys.Len()
	keys.Write(g.key.text())
	return keys.String()[start:]
}

// hasOwner tells whether that is this key.
func (g *grant) hasOwner(key string) bool {
	if its, apart := g.keyApart(); apart {
		return its == key
	}
	return g.key.is(key)
}

// keyApart gives the key of a grant's owner, if it is a text somewhere else.
func (g *grant) keyApart() (key string, apart bool) {
	if g.owner != 0 {
		return (*g.table().owners.at(g.owner)).key, true
	}
	return g.longKey, g.longKey != ""
}

// shortKey is the bytes of an owner key, the first lowest. Those of the SDKs are numbers, and fit.
type shortKey uint64

const shortKeyBytes = 8

func isShort(key string) bool { return key == "" || len(key) <= shortKeyBytes && key[len(key)-1] != 0 }

// shorten gives 0 for a key that does not fit.
func shorten(key string) (k shortKey, fits bool) {
	if !isShort(key) {
		return 0, false
	}
	for i := len(key) - 1; i >= 0; i-- {
		k = k<<8 | shortKey(key[i])
	}
	return k, true
}

func (k shortKey) hash(in *session) uint32 { return hashNumbers(uint64(k), uint64(in.id)) }

func (k shortKey) text() []byte {
	return binary.LittleEndian.AppendUint64(make([]byte, 0, shortKeyBytes), uint64(k))[:(bits.Len64(uint64(k))+7)/8]
}

func (k shortKey) is(key string) bool {
	other, fits := shorten(key)
	return fits && other == k
}
