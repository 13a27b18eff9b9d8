package audit

import (
	"cmp"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// flushRequest asks the writer to call flush.
type flushRequest struct {
	advance bool
	done    chan error
}

// run is the writer goroutine. It hashes, signs and writes, so that Append only has to encode.
func (l *Log) run() {
	defer close(l.closed)
	defer l.closeFiles()
	ticker := time.NewTicker(flushInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.wake:
			_ = l.writeAll(false) // stored in l.writeErr
		case <-ticker.C:
			l.flush(false)
		case r := <-l.requests:
			l.flush(r.advance)
			r.done <- l.Err()
		case <-l.closing:
			l.finish()
			return
		}
	}
}

func (l *Log) requestFlush(advance bool) error {
	r := flushRequest{advance, make(chan error, 1)}
	timeout := time.After(stallTimeout)
	for requests := l.requests; ; requests = nil {
		select {
		case requests <- r:
		case err := <-r.done:
			return err
		case <-l.closed:
			return errClosed
		case <-timeout:
			return errStalled
		}
	}
}

// flush writes everything that is pending. With advance, it also writes a checkpoint for a category
// that has no new records but accounts for new entries.
func (l *Log) flush(advance bool) {
	// While the disk fails, denials stay in their bounded set. They would otherwise let an
	// unauthenticated client fill the buffer and stop the node.
	if l.Err() != nil && l.writeAll(false) != nil {
		return
	}
	denials := l.denials.drain()
	l.mu.Lock()
	for i := range denials {
		q := &l.queues[activity.Denials]
		l.enqueue(q, q.index, &denials[i])
	}
	l.mu.Unlock()
	_ = l.writeAll(advance) // stored in l.writeErr
}

// writeAll writes the queues, and stores and returns the first error.
func (l *Log) writeAll(advance bool) (err error) {
	for i := range l.chains {
		err = cmp.Or(err, l.writeQueue(&l.chains[i], &l.queues[i], advance))
	}
	l.mu.Lock()
	previous := l.writeErr
	l.writeErr = err
	l.mu.Unlock()
	switch {
	case err != nil && previous == nil:
		l.config.Logger.Error("failed to write the audit log; buffering records and retrying", "error", err)
	case err == nil && previous != nil:
		l.config.Logger.Info("the audit log is writable again")
	}
	signal(l.progress)
	return err
}

// writeQueue writes the batches of q. Those that it cannot write stay in q.
func (l *Log) writeQueue(c *chain, q *queue, advance bool) error {
	l.mu.Lock()
	batches, index := q.batches, q.index
	q.batches = nil
	l.mu.Unlock()
	if len(batches) == 0 {
		if !advance || index == c.head.Load().checkpoint.Index {
			return c.rotateIfDue()
		}
		batches = []batch{{}}
	}
	batches[len(batches)-1].index = index
	for i, b := range batches {
		err := c.write(b.records, b.index)
		l.mu.Lock()
		if err != nil {
			q.batches = append(batches[i:], q.batches...)
			l.mu.Unlock()
			return err
		}
		l.buffered -= len(b.records)
		q.spare, batches[i] = b.records[:0], batch{}
		l.mu.Unlock()
		l.metrics.records.WithLabelValues(c.category.String()).Add(float64(b.count))
		signal(l.progress)
	}
	return nil
}

// finish ends every chain with an empty batch. Recovery then reports later damage to any record,
// instead of taking it for a torn write.
func (l *Log) finish() {
	stop := l.config.ownRecord("audit.stop")
	l.mu.Lock()
	l.enqueue(&l.queues[activity.Admin], l.queues[activity.Admin].index, &stop)
	l.mu.Unlock()
	l.flush(false)
	l.mu.Lock()
	for i := range l.queues {
		q := &l.queues[i]
		q.batches = append(q.batches, batch{index: q.index})
	}
	l.mu.Unlock()
	_ = l.writeAll(false) // stored in l.writeErr
}
