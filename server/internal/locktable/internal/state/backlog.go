package state

import (
	"container/heap"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Backlog has a queue for each namespace that has items. It merges them by the turns of their first items.
type Backlog struct {
	ByNamespace map[string]*BacklogQueue
	Queues      BacklogHeap
	Resumable   map[ResumeKey]*BacklogItem // see resumeLater
	Changed     map[string]bool            // the namespaces whose queues were used in this batch
	LastServed  string                     // the namespace of the last item that this batch processed
}

// BacklogQueue is a double-ended queue of items, sorted by seq.
type BacklogQueue struct {
	Items []*BacklogItem
	Head  int
	Pos   int // in Backlog.Queues
}

func (q *BacklogQueue) First() *BacklogItem { return q.Items[q.Head] }

func (q *BacklogQueue) pushFront(item *BacklogItem) {
	if q.Head == 0 {
		q.Head = 1 + len(q.Items)/2
		q.Items = append(make([]*BacklogItem, q.Head, q.Head+len(q.Items)), q.Items...)
	}
	q.Head--
	q.Items[q.Head] = item
}

// BacklogHeap implements heap.Interface.
type BacklogHeap []*BacklogQueue

func (h BacklogHeap) Len() int           { return len(h) }
func (h BacklogHeap) Less(i, j int) bool { return h[i].First().Turn < h[j].First().Turn }

func (h BacklogHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].Pos, h[j].Pos = i, j
}

func (h *BacklogHeap) Push(x any) {
	q := x.(*BacklogQueue)
	q.Pos, *h = len(*h), append(*h, q)
}

func (h *BacklogHeap) Pop() any {
	last := len(*h) - 1
	(*h)[last], *h = nil, (*h)[:last]
	return nil
}

// EnqueueBacklog appends an item to the backlog.
func (st *State) EnqueueBacklog(ns *Namespace, item *BacklogItem) {
	st.Globals.BackSeq++
	item.Namespace, item.Seq, item.Turn = ns.Name, st.Globals.BackSeq, st.Globals.BackSeq
	if item.Kind == ItemEndSession {
		item.Session = st.Sessions[item.SessionID]
		item.Session.EndItem = item
	}
	st.AttachItem(item)
}

// AttachItem stores an item at the front or the back of its namespace's queue, according to its seq.
func (st *State) AttachItem(item *BacklogItem) {
	b := &st.Backlog
	switch q := b.ByNamespace[item.Namespace]; {
	case q == nil:
		q = &BacklogQueue{Items: []*BacklogItem{item}}
		b.ByNamespace[item.Namespace] = q
		heap.Push(&b.Queues, q)
	case item.Seq < q.First().Seq:
		q.pushFront(item)
		heap.Fix(&b.Queues, q.Pos)
	default:
		q.Items = append(q.Items, item)
	}
	b.Changed[item.Namespace] = true
	st.Meter.Add(EntitySteps)
	st.Store.Add(item)
}

// PopBacklog deletes the first item. Its successor in the namespace inherits its turn, so that moving a
// namespace to the back has to change only one item.
func (st *State) PopBacklog() {
	b := &st.Backlog
	q := b.Queues[0]
	item := q.First()
	if q.Head+1 == len(q.Items) {
		heap.Pop(&b.Queues)
		delete(b.ByNamespace, item.Namespace)
	} else {
		q.Items[q.Head] = nil
		q.Head++
		if next := q.First(); next.Turn < item.Turn {
			st.Store.Touch(next.Header())
			next.Turn = item.Turn
		}
		heap.Fix(&b.Queues, 0)
	}
	if q.Head > len(q.Items)/2 {
		q.Items, q.Head = append([]*BacklogItem(nil), q.Items[q.Head:]...), 0
	}
	b.Changed[item.Namespace] = true
	st.Meter.Add(EntrySteps)
	st.Store.Drop(item)
}

// ResumeKey identifies a scan that has run out of steps.
type ResumeKey struct {
	Kind            BacklogKind
	Namespace, Name string
	Mode            lockcmd.Mode
}

func (item *BacklogItem) ResumeKey() ResumeKey {
	return ResumeKey{item.Kind, item.Namespace, item.Name, item.Mode}
}

// HasBacklog reports whether deferred work remains.
func (st *State) HasBacklog() bool { return len(st.Backlog.Queues) > 0 }
