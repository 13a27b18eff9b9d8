package redisproxy

import (
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

// view holds the entries that a command has obtained from the cluster, by lock name.
type view map[string]entry

// takeCached treats the names that have only cached grants as taken from now on, and reports whether there were any.
func (v view) takeCached() (changed bool) {
	for name, e := range v {
		if e.cached && !e.taken {
			v[name], changed = entry{taken: true}, true
		}
	}
	return changed
}

// missingError abandons a run that needs a name which is not in its view.
type missingError struct{ name string }

func (e *missingError) Error() string { return "the view lacks " + e.name }

// transaction is one run of a command or script. It performs no I/O.
type transaction struct {
	view           view
	allowOverwrite bool
	readOnly       bool
	usedTTL        bool   // the result may depend on the TTL of a key
	keys           []*key // at most maxKeys
}

// key is the state of a name within a transaction.
type key struct {
	name   string
	before entry
	// assumed means that the name is not in the view, and is taken to be free.
	assumed bool

	exists  bool
	value   string
	ttl     time.Duration // 0 if there is none
	written bool
}

// access is what a command needs to know about a key.
type access int

const (
	existence access = iota
	contents
)

func (t *transaction) find(name string) *key {
	if i := slices.IndexFunc(t.keys, func(k *key) bool { return k.name == name }); i >= 0 {
		return t.keys[i]
	}
	return nil
}

// open returns the state of a key, or a *missingError.
func (t *transaction) open(redisKey string, need access) (*key, error) {
	name := lockName(redisKey)
	k := t.find(name)
	if k == nil {
		if len(t.keys) == maxKeys {
			return nil, wire.Errorf("a command or script can use at most %d keys", maxKeys)
		}
		before, known := t.view[name]
		if !known && need == contents {
			return nil, &missingError{name}
		}
		k = &key{name: name, before: before, assumed: !known, exists: before.taken, value: foreignValue, ttl: foreignTTL}
		if before.grant != nil {
			k.value, k.ttl = before.grant.value, before.grant.ttl
		}
		t.keys = append(t.keys, k)
	}
	if k.before.unread && need == contents {
		return nil, &missingError{name}
	}
	return k, nil
}

// write changes a key that was opened for its contents, or that is free.
func (k *key) write(exists bool, value string, ttl time.Duration) error {
	if k.before.taken && k.before.grant == nil {
		return wire.Errorf("%q is taken, but not by a Redis client; see 'holdfast get' and 'holdfast revoke'", k.name)
	}
	if len(value) > maxValueBytes {
		return wire.Errorf("the value has %d bytes; the limit is %d. %s", len(value), maxValueBytes, notACache)
	}
	k.exists, k.value, k.ttl, k.written = exists, value, ttl, true
	return nil
}

type effectKind int

const (
	noEffect effectKind = iota
	acquires
	renews
	releases
	overwrites // a release and an acquire, which are not atomic
)

// effect is the net effect of a transaction.
type effect struct {
	kind  effectKind
	grant *grant   // the one that is renewed, released or overwritten
	names []string // those that change
	value string
	ttl   time.Duration // 0 if there is none
}

func (k *key) change() effectKind {
	switch {
	case !k.written || !k.exists && !k.before.taken:
		return noEffect
	case !k.before.taken:
		return acquires
	case !k.exists:
		return releases
	case k.value == k.before.grant.value:
		return renews
	}
	return overwrites
}

// unverified returns a *missingError if the transaction relies on an assumption.
func (t *transaction) unverified() error {
	for _, k := range t.keys {
		if k.assumed {
			return &missingError{k.name}
		}
	}
	return nil
}

// effect returns the one RPC that applies the transaction's writes. That RPC must also confirm everything that
// the transaction has read, so every key has to belong to the grant that it creates or changes.
func (t *transaction) effect() (effect, error) {
	first := slices.IndexFunc(t.keys, func(k *key) bool { return k.change() != noEffect })
	if first < 0 {
		return effect{}, t.unverified()
	}
	e := effect{kind: t.keys[first].change(), grant: t.keys[first].before.grant, value: t.keys[first].value, ttl: t.keys[first].ttl}
	atomic := true
	for _, k := range t.keys {
		if e.kind == renews && k.change() == noEffect && k.before.grant == e.grant {
			continue // the keys of a grant share its lease
		}
		atomic = atomic && k.change() == e.kind && k.before.grant == e.grant && (!k.exists || k.value == e.value)
		e.names = append(e.names, k.name)
		if e.ttl != 0 && (k.ttl == 0 || k.ttl > e.ttl) {
			e.ttl = k.ttl
		}
	}
	var err error
	switch {
	case !atomic:
		err = wire.Errorf("the command or script had no effect, because it must acquire, extend or release one lock and use no other key; " +
			"keys form one lock if they are set together, to the same value")
	case e.kind == overwrites && !t.allowOverwrite:
		err = wire.Errorf("cannot change the value of %q, which identifies its holder; release the lock first", e.names[0])
	case (e.kind == releases || e.kind == overwrites) && len(e.names) < len(e.grant.names):
		err = wire.Errorf("%q is one of %d keys that were locked together; release all of them at once", e.names[0], len(e.grant.names))
	default:
		return e, nil
	}
	if missing := t.unverified(); missing != nil {
		return effect{}, missing
	}
	return effect{}, err
}
