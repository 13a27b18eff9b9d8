package raftnode

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// smallHalf makes a journal of which the other half is needed all the time.
const smallHalf = 6 * blockPage

const sector = 512 // what a disk writes whole or not at all

// image is what a disk has of a log.
type image struct{ database, journal []byte }

func imageOf(t *testing.T, dir string) image {
	t.Helper()
	database, err := os.ReadFile(filepath.Join(dir, logFile))
	journal, err2 := os.ReadFile(filepath.Join(dir, journalFile))
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	return image{database, journal}
}

// open opens a log with this image.
func (i image) open(dir string) (*journal, error) {
	err := errors.Join(os.WriteFile(filepath.Join(dir, logFile), i.database, 0o600),
		os.WriteFile(filepath.Join(dir, journalFile), i.journal, 0o600))
	if err != nil {
		return nil, err
	}
	s, err := openJournal(dir, smallHalf, passOn)
	if err != nil {
		return nil, err
	}
	return s.(*journal), nil
}

// memory is a directory that needs no disk, where there is one: nothing here relies on what is synced.
func memory(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// torn is a journal in the middle of a write: some sectors are new.
func torn(chance *rand.Rand, before, after []byte) []byte {
	journal := bytes.Clone(before)
	for at := 0; at < len(journal); at += sector {
		if chance.IntN(2) == 0 {
			copy(journal[at:at+sector], after[at:])
		}
	}
	return journal
}

// watchedStore takes an image before each change of the database.
type watchedStore struct {
	Store
	change func()
}

func (s *watchedStore) StoreLogs(logs []*raft.Log) error { s.change(); return s.Store.StoreLogs(logs) }
func (s *watchedStore) DeleteRange(from, to uint64) error {
	s.change()
	return s.Store.DeleteRange(from, to)
}

// journalWorld is a log that is used at random, beside what it should have.
type journalWorld struct {
	*journal
	t      *testing.T
	chance *rand.Rand
	dir    string
	after  string // for the log after a crash
	has    map[uint64]string
	term   uint64
	images []image // one before each change of the database in the present step
}

func content(l *raft.Log) string {
	return fmt.Sprintf("%d %d %d %s %x %x", l.Index, l.Term, l.Type, l.AppendedAt.UTC(), l.Extensions, l.Data)
}

// check reads all that a log has.
func (w *journalWorld) check(what string, s Store, wants ...map[uint64]string) {
	w.t.Helper()
	first, err := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err := errors.Join(err, err2); err != nil {
		w.t.Fatal(what, err)
	}
	got := map[uint64]string{}
	for i := first; i <= last && i > 0; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err == nil {
			got[i] = content(&l)
		} else if !errors.Is(err, raft.ErrLogNotFound) {
			w.t.Fatal(what, err)
		}
	}
	if !slices.ContainsFunc(wants, func(want map[uint64]string) bool { return maps.Equal(got, want) }) {
		w.t.Fatalf("%s: entries %v, want %v", what, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(wants[0])))
	}
}

// crash opens what a disk has after a crash.
func (w *journalWorld) crash(what string, i image, wants ...map[uint64]string) {
	w.t.Helper()
	s, err := i.open(w.after)
	if err != nil {
		w.t.Fatal(what, err)
	}
	w.check(what, s, wants...)
	if err := s.Close(); err != nil {
		w.t.Fatal(err)
	}
}

// append writes one or a few entries. A crash takes all of them or none.
func (w *journalWorld) append(from uint64) {
	before, image, was := maps.Clone(w.has), imageOf(w.t, w.dir), w.last
	var logs []*raft.Log
	for i := range 1 + w.chance.Uint64N(3) {
		l := &raft.Log{Index: from + i, Term: w.term, Type: raft.LogType(w.chance.IntN(3)),
			Data: make([]byte, w.chance.IntN(1+w.chance.IntN(2*blockPage))), AppendedAt: time.Unix(1700000000, w.chance.Int64N(1e9))}
		for at := range l.Data {
			l.Data[at] = byte(w.chance.Uint32())
		}
		l.Extensions = seal(l)
		logs = append(logs, l)
		w.has[l.Index] = content(l)
	}
	if err := w.StoreLogs(logs); err != nil {
		w.t.Fatal(err)
	}
	w.moving.Wait()
	now := imageOf(w.t, w.dir)
	if from != was+1 { // they went to the database, which a crash leaves as it was or is
		w.crash("amid entries that do not continue the log", w.images[len(w.images)-1], before)
		return
	}
	image.journal = torn(w.chance, image.journal, now.journal)
	image.database = now.database
	if len(w.images) > 0 && w.chance.IntN(2) == 0 {
		image.database, now.database = w.images[0].database, w.images[0].database
	}
	w.crash("amid an append", image, before, w.has)
	w.crash("after an append", now, w.has)
}

func (w *journalWorld) cut(from, to uint64) {
	before := maps.Clone(w.has)
	for i := from; i <= to; i++ {
		delete(w.has, i)
	}
	if err := w.DeleteRange(from, to); err != nil {
		w.t.Fatal(err)
	}
	w.crash("before a cut", w.images[len(w.images)-1], before)
	w.crash("after a cut", imageOf(w.t, w.dir), w.has)
}

// Whatever a crash does to the write that is under way, all others are there.
func TestJournalSurvivesEveryCrash(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := &journalWorld{t: t, chance: rand.New(rand.NewPCG(seed, 0)), dir: memory(t), after: memory(t),
		has: map[uint64]string{}, term: 1}
	s, err := openJournal(w.dir, smallHalf, passOn)
	if err != nil {
		t.Fatal(err)
	}
	w.journal = s.(*journal)
	defer func() { _ = w.Close() }()
	w.Store = &watchedStore{w.Store, func() { w.images = append(w.images, imageOf(t, w.dir)) }}
	for _, card := range w.chance.Perm(100) { // dealt, not diced: no run goes without a kind of step
		w.images = nil
		first, _ := w.FirstIndex()
		last, _ := w.LastIndex()
		switch c := card % 20; {
		case c == 0 && last > 0: // another leader has other entries
			from := first + w.chance.Uint64N(last-first+1)
			w.cut(from, last)
			w.term++
		case c == 1 && last > first: // a snapshot has what is older
			w.cut(first, first+w.chance.Uint64N(last-first))
		case c == 2: // the leader has sent a snapshot
			w.append(last + 2 + w.chance.Uint64N(10))
		default:
			w.append(last + 1)
		}
		w.check("now", w.journal, w.has)
	}
}

// Every bit of the journal but those of the last block is needed by an entry that comes later, or by nobody. The last
// one cannot be told from a write that a crash has cut off.
func TestDamageOfTheJournalIsNoticed(t *testing.T) {
	dir := t.TempDir()
	s, err := openJournal(dir, smallHalf, passOn)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(3) {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: []byte("entry")}); err != nil {
			t.Fatal(err)
		}
	}
	journal := &journal{Store: s.(*journal).Store} // which has no entry
	path := filepath.Join(dir, journalFile)
	good := imageOf(t, dir).journal
	size := blockHead + len(appendLogs(nil, []*raft.Log{{Data: []byte("entry")}}))
	for block, needed := range []int{blockHead + 1, size, size} {
		for bit := range 8 * needed {
			bad := bytes.Clone(good)
			bad[block*blockPage+bit/8] ^= 1 << (bit % 8)
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := journal.read(path, smallHalf); !isDamage(err) {
				t.Fatalf("bit %d of block %d: %v", bit, block, err)
			}
		}
	}
	for size := range len(good) / sector { // a file that was cut off has lost its last blocks without a gap
		if err := os.WriteFile(path, good[:size*sector], 0o600); err != nil {
			t.Fatal(err)
		}
		if err := journal.read(path, smallHalf); !isDamage(err) {
			t.Fatalf("a journal of %d bytes: %v", size*sector, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// smallJournal opens a journal of a directory that may have been used.
func smallJournal(t *testing.T, dir string, note func(error) error) *journal {
	t.Helper()
	s, err := openJournal(dir, smallHalf, note)
	if err != nil {
		t.Fatal(err)
	}
	return s.(*journal)
}

// hasEntries makes the log of a node with so many entries, which are in the journal alone.
func hasEntries(t *testing.T, dir, node string, n uint64) {
	t.Helper()
	s := smallJournal(t, dir, passOn)
	err := (&stableStore{store: s}).load(node)
	for i := range n {
		err = errors.Join(err, s.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
}

// The first entry of a cluster has no time, which is that of the year 1, and some zones had odd offsets then.
func TestEntryWithoutATimeSurvivesInEveryZone(t *testing.T) {
	here := time.Local
	defer func() { time.Local = here }()
	for _, offset := range []int{0, 3600, -75} {
		time.Local = time.FixedZone("mean time", offset)
		dir := t.TempDir()
		hasEntries(t, dir, "n-1", 1)
		if err := settled(smallJournal(t, dir, passOn)); err != nil {
			t.Errorf("%d s from Greenwich: %v", offset, err)
		}
	}
}

// One bit of the page that makes a transaction count takes the database back to the one before. There the entries were that
// another leader had replaced, and the node went on with them.
func TestReplacedEntriesThatComeBackAreDamage(t *testing.T) {
	for _, last := range []uint64{8, 12} { // the log gets shorter or longer
		dir := t.TempDir()
		hasEntries(t, dir, "n-1", 10)
		s := smallJournal(t, dir, passOn)
		err := s.Sync()
		before := imageOf(t, dir).database
		err = errors.Join(err, s.DeleteRange(6, 10))
		for i := uint64(6); i <= last; i++ {
			err = errors.Join(err, s.StoreLog(&raft.Log{Index: i, Term: 2}))
		}
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := (image{before, imageOf(t, dir).journal}).open(dir); !isDamage(err) {
			t.Errorf("entries 6 to 10 are there again, and the journal has others up to %d: %v", last, err)
		}
	}
}

// An operator may bring back the wrong files, and then the right ones.
func TestRefusedStartChangesNothing(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	hasEntries(t, dir, "n-1", 5)
	hasEntries(t, other, "n-2", 5)
	swap := func(file string) {
		aside := filepath.Join(dir, "aside")
		err := errors.Join(os.Rename(filepath.Join(dir, file), aside), os.Rename(filepath.Join(other, file), filepath.Join(dir, file)),
			os.Rename(aside, filepath.Join(other, file)))
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, file := range []string{logFile, journalFile} {
		swap(file)
		var wrong errOtherNode
		if s, err := openJournal(dir, smallHalf, passOn); !errors.As(err, &wrong) {
			t.Errorf("%s of another node: %v", file, err)
			_ = s.Close()
		}
		swap(file)
		s := smallJournal(t, dir, passOn)
		if last, err := s.LastIndex(); last != 5 || err != nil {
			t.Errorf("the log ends at %d after a start with another %s: %v", last, file, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// HF-10.1 A process that is killed between a write and its sync leaves an entry in the memory of the machine. The next one
// confirmed it to the leader as it was, and it was gone when the power failed before anything else was written.
func TestEntryOfAKilledProcessIsOnTheDiskBeforeItIsConfirmed(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	synced := imageOf(t, m.path).journal
	if err := m.propose(2); err != nil {
		t.Fatal(err)
	}
	m.kill()
	m.time = Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Hour} // it writes nothing by itself
	m.mustStart(false)
	m.kill()
	m.write(journalFile, string(synced))
	m.time = singleTiming
	m.mustStart(false)
	m.waitLeading()
	if _, ok := m.seen.find(2); !ok {
		t.Error("the entry was there after the first start, and is gone")
	}
}

type brokenStore struct{ Store }

func (brokenStore) StoreLogs([]*raft.Log) error { return syscall.EIO }

// Nobody waits for the database, so nobody would see its error before the next half of the journal is full.
func TestErrorOfTheDatabaseIsToldAtOnce(t *testing.T) {
	told := make(chan error, 1)
	s := smallJournal(t, t.TempDir(), func(err error) error { told <- err; return err })
	if err := s.StoreLog(&raft.Log{Index: 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	s.Store = brokenStore{s.Store}
	if err := s.turn(); err != nil {
		t.Fatal(err)
	}
	if err := <-told; !isDamage(err) {
		t.Errorf("told %v", err)
	}
	if err := s.turn(); !isDamage(err) {
		t.Errorf("the next half is begun: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// lateStore has something happen, once, before it tells where the log ends.
type lateStore struct {
	Store
	once      sync.Once
	meanwhile func()
}

func (s *lateStore) LastIndex() (uint64, error) {
	last, err := s.Store.LastIndex()
	s.once.Do(s.meanwhile)
	return last, err
}

// Raft cuts the head off when there is a snapshot, beside its main loop, which may cut the tail off.
func TestHeadAndTailAreCutAtOnce(t *testing.T) {
	dir := t.TempDir()
	hasEntries(t, dir, "n-1", 20)
	s := smallJournal(t, dir, passOn)
	head := make(chan error, 1)
	s.Store = &lateStore{Store: s.Store, meanwhile: func() {
		go func() { head <- s.DeleteRange(1, 10) }()
		select {
		case err := <-head: // it did not wait
			head <- err
		case <-time.After(100 * time.Millisecond):
		}
	}}
	err := s.DeleteRange(11, 20)
	if err := errors.Join(err, <-head, s.StoreLog(&raft.Log{Index: 11, Term: 2}), s.Close()); err != nil {
		t.Fatal(err)
	}
	if err := smallJournal(t, dir, passOn).Close(); err != nil {
		t.Fatal(err)
	}
}

// A directory that was written before there was a journal gets one.
func TestDirectoryWithoutAJournalIsTaken(t *testing.T) {
	m := used(t)
	settle(t, m.path)
	d, err := OpenDir(m.path)
	if err == nil {
		d.id.Format = 1
		err = errors.Join(d.save(), d.Close(), os.Remove(filepath.Join(m.path, journalFile)))
	}
	if err != nil {
		t.Fatal(err)
	}
	m.mustStart(false)
}
