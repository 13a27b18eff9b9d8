package locktable

// window finds the kept answers of a session by their request ids. These rise by one or nearly so,
// and those that are kept are the latest: the low bits of an id are a place of its own, without a
// hash, and ids that come one after the other are beside each other in memory. An answer whose place
// is taken by another is found by Table.answerIndex instead.
type window struct {
	slots  []answerRef // as many as a power of two
	beside uint32      // kept answers that are in the index
}

const (
	windowLeast = 4
	windowLoad  = 8 // slots for each answer; at most, while answers come
)

func (w *window) slot(request uint64) *answerRef { return &w.slots[request&uint64(len(w.slots)-1)] }

// answer finds the kept answer of a request id, nil if there is none.
func (t *Table) answer(s *session, request uint64) *answer {
	w := &s.byID
	if len(w.slots) == 0 {
		return nil
	}
	if n := *w.slot(request); n != 0 {
		if a := t.es.answers.at(n); a.request == request {
			return a
		}
	}
	if w.beside == 0 {
		return nil
	}
	n := t.answerIndex.find(answerHash(s, request), func(n uint32) bool {
		a := t.es.answers.at(answerRef(n))
		return a.request == request && a.session == s
	})
	if n == 0 {
		return nil
	}
	return t.es.answers.at(answerRef(n))
}

// indexAnswer makes an answer one that is found. It is counted among the kept ones already.
func (t *Table) indexAnswer(s *session, a *answer) {
	w := &s.byID
	for size := max(windowLeast, len(w.slots)); ; size *= 2 {
		if size != len(w.slots) {
			t.resizeWindow(s, size, a)
		}
		if slot := w.slot(a.request); *slot == 0 {
			*slot = answerRef(a.place)
			return
		}
		if uint32(2*size) > windowLoad*s.kept.size {
			break
		}
	}
	w.beside++
	t.answerIndex.add(answerHash(s, a.request), a.place)
}

// unindexAnswer takes out an answer that has left the kept ones.
func (t *Table) unindexAnswer(s *session, a *answer) {
	w := &s.byID
	if slot := w.slot(a.request); *slot == answerRef(a.place) {
		*slot = 0
	} else {
		w.beside--
		t.answerIndex.remove(answerHash(s, a.request), a.place)
	}
	switch size := len(w.slots); {
	case s.kept.size == 0 && !s.alive():
		*w = window{}
	case size > windowLeast && uint32(size) > 8*windowLoad*s.kept.size:
		t.resizeWindow(s, size/4, nil)
	}
}

// resizeWindow gives all kept answers, but one that is not yet found, their places among so many.
func (t *Table) resizeWindow(s *session, size int, but *answer) {
	was, w := s.byID, &s.byID
	*w = window{slots: make([]answerRef, max(size, windowLeast))}
	for a := range t.eachAnswer(s) {
		if a == but {
			continue
		}
		n := answerRef(a.place)
		slot, wasBeside := w.slot(a.request), *was.slot(a.request) != n
		switch {
		case *slot != 0:
			w.beside++
			if !wasBeside {
				t.answerIndex.add(answerHash(s, a.request), a.place)
			}
		default:
			*slot = n
			if wasBeside {
				t.answerIndex.remove(answerHash(s, a.request), a.place)
			}
		}
	}
}

func (t *Table) hashOfAnswer(n uint32) uint32 {
	a := t.es.answers.at(answerRef(n))
	return answerHash(a.session, a.request)
}

func answerHash(s *session, request uint64) uint32 { return hashNumbers(uint64(s.id), request) }
