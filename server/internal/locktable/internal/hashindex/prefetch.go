package hashindex

// Prefetcher collects buckets and then reads them in a tight loop, so that their cache misses overlap.
// The zero value is ready to use.
type Prefetcher struct{ buckets []*bucket }

// Add queues the first bucket that a lookup of hash in t would read.
func (p *Prefetcher) Add(t *Table, hash uint32) {
	if len(t.buckets) > 0 {
		p.buckets = append(p.buckets, t.probe(hash, 0))
	}
}

// Load reads the queued buckets and empties the queue. The caller must store the result, or the
// compiler may remove the reads.
func (p *Prefetcher) Load() (sink uint32) {
	for _, b := range p.buckets {
		sink += b.overflow
	}
	clear(p.buckets) // do not keep resized tables alive
	p.buckets = p.buckets[:0]
	return sink
}
