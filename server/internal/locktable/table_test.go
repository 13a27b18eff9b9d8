package locktable

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"
)

// A command's texts are pieces of its whole entry: the table keeps copies, or a name of a few bytes
// would keep megabytes.
func TestNoTextOfACommandIsKept(t *testing.T) {
	table := New()
	text := []byte("principal,namespace,metadata,nonce,owner,a/b,granted,cluster,queue,reason")
	at := 0
	next := func() string { // the next word, in the memory of text
		start := at
		for at < len(text) && text[at] != ',' {
			at++
		}
		word := unsafe.String(&text[start], at-start)
		at++
		return word
	}
	principal, namespace := next(), next()
	open := &OpenSession{Principal: principal, Namespace: namespace, TTL: 60_000, Metadata: next(), Nonce: next()}
	owner, name := next(), next()
	caller := Caller{Principal: principal, Session: 1}
	acquire := &Acquire{Caller: caller, Owner: owner, Claims: []Claim{{name, X}}, GrantOptions: GrantOptions{Metadata: next(), LockDelay: 1}}
	cluster := next()
	queue := &Acquire{Caller: caller, Owner: next(), Claims: acquire.Claims, WaitLimit: 1, GrantOptions: GrantOptions{Metadata: principal}}
	cancel := &Cancel{Caller: Caller{Principal: principal}, Namespace: namespace, Nonce: cluster}
	reason := next()
	effects := table.Apply(Batch{Index: 1, Version: 1, Commands: []Command{
		&Bootstrap{ClusterID: cluster}, open, acquire, queue, cancel,
		&Acquire{Caller: caller, Owner: "2", Claims: []Claim{{"c", X}}},
		&RevokeGrant{Grant: 2, Reason: reason},
	}})
	events := fmt.Sprint(effects.Events)
	dump, hash := table.Dump()+table.String(), table.Hash()
	for i := range text {
		text[i] = '!'
	}
	if now := table.Dump() + table.String(); now != dump {
		t.Errorf("the state changed with the text of the commands:\n%s\nis\n%s", dump, now)
	}
	if now := fmt.Sprint(effects.Events); now != events {
		t.Errorf("events changed with the text of the commands:\n%s\nare\n%s", events, now)
	}
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
	if table.Hash() != hash {
		t.Error("the hash changed")
	}
}

// Every index of the table grows and shrinks in the middle of commands, and must then be told the hashes of its values:
// of lone grants and of owners, of holds and of stakes, and of answers to ids that are taken at random.
func TestIndexesGrowAndShrinkWithTheTable(t *testing.T) {
	const grants, sessions = 3 * manyGrants, 24
	w := opened(sessions)
	random := rand.New(rand.NewPCG(1, 2))
	caller := func(i int) Caller { // ids that rise, and want the same places in a window
		w.requests[i%sessions+1] += 1 << 20
		return Caller{Session: SessionID(i%sessions + 1), Request: w.requests[i%sessions+1]}
	}
	var releases []*Release
	for i := range grants {
		owner := fmt.Sprint(i)
		if i%5 > 0 {
			owner = fmt.Sprint("of many ", i%300)
		}
		name := fmt.Sprintf("t%d/%d/%d", i%7, i%1009, i)
		r := w.apply([]Command{&Acquire{Caller: caller(i), Owner: owner, Claims: []Claim{{name, X}}}}).Results[0]
		if r.Outcome != Granted {
			t.Fatalf("acquire %d came to %v", i, r)
		}
		releases = append(releases, &Release{Grant: r.Grant.ID})
	}
	for name, x := range map[string]*index{
		"locks": &w.lockIndex, "grants": &w.grantIndex, "answers": &w.answerIndex, "stances": &w.stances,
	} {
		if x.len() < 4*bucketLoad*indexTables {
			t.Errorf("the index of %s has only %d values", name, x.len())
		}
	}
	for n, i := range random.Perm(grants) {
		if n%(grants/3) == 0 || n == grants-100 {
			if err := w.CheckInvariants(); err != nil {
				t.Fatalf("after %d releases: %v", n, err)
			}
		}
		releases[i].Caller = caller(i)
		if r := w.apply([]Command{releases[i]}).Results[0]; r.Outcome != Done {
			t.Fatalf("release %d came to %v", i, r)
		}
	}
	if left := w.lockIndex.len() + w.grantIndex.len() + w.stances.len(); left != 0 {
		t.Errorf("%d values are left", left)
	}
}
