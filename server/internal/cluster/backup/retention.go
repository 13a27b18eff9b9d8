package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
)

// Retention ignores the dates of objects. Leaders measure ages with their monotonic clocks, and pass them on in
// the store (HF-24.6). Objects are never replaced, so each copy of the ledger has the next number:
//
//	CLUSTER/epoch-EPOCH/ages/NUMBER

const (
	// minBases is the number of base backups that retention always keeps, in case the newest gets damaged.
	minBases = 2
	// ledgerInterval bounds the measured time that the crash of a leader loses.
	ledgerInterval = 10 * time.Minute
	maxLedgerBytes = 1 << 20
)

// ledger dates the indexes of base backups.
type ledger struct {
	*age.Ledger
	dir    string
	number uint64 // of the newest copy
}

// loadLedger continues the newest copy. If that is missing or damaged, all ages start at zero.
func (r *Repository) loadLedger(ctx context.Context, in Incarnation) (*ledger, error) {
	l := &ledger{Ledger: age.New(), dir: in.root() + "ages/"}
	names, err := r.names(ctx, l.dir, "", false)
	for _, name := range names {
		if number, parseErr := strconv.ParseUint(name, 10, 63); parseErr == nil {
			l.number = max(l.number, number)
		}
	}
	if err != nil || l.number == 0 {
		return l, err
	}
	f := r.fetch(ctx, Object{Key: l.dir + indexName(l.number)}, maxLedgerBytes)
	if stored, damage := age.Decode(f.data); damage == nil {
		l.Ledger = stored
	}
	return l, f.err
}

// saveLedger writes the next copy and deletes the earlier ones.
func (r *Repository) saveLedger(ctx context.Context, l *ledger) error {
	l.number++
	newest := indexName(l.number)
	err := r.putBytes(ctx, l.dir+newest, l.Encode())
	if err != nil && !errors.Is(err, fs.ErrExist) { // another leader's copy is as good
		return writeError(r.root.Join(l.dir+newest), err)
	}
	names, err := r.names(ctx, l.dir, "", false)
	for _, name := range names {
		if name < newest {
			err = cmp.Or(err, r.delete(ctx, l.dir+name))
		}
	}
	return err
}

// prune deletes what is not needed to restore any time within retention. It deletes base backups before their
// segments, so an interruption leaves no gap.
func (r *Repository) prune(ctx context.Context, in Incarnation, ages *age.Ledger, retention time.Duration) error {
	bases, err := r.objects(ctx, in, Base, 0)
	if err != nil || len(bases) == 0 {
		return err
	}
	for len(bases) > minBases && ages.Age(bases[1].Index) >= retention {
		bases = bases[1:]
	}
	for _, kind := range []Kind{Base, Segment} {
		for o, err := range r.scan(ctx, in, kind, 0) {
			if err != nil {
				return err
			}
			if o.Index >= bases[0].Index {
				break
			}
			if err := r.delete(ctx, o.Key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Repository) delete(ctx context.Context, key string) error {
	if err := r.store.Delete(ctx, key); err != nil {
		return fmt.Errorf("cannot delete %s: %w", r.root.Join(key), err)
	}
	return nil
}

// enforceRetention records the age of the newest base backup and, if prune is set, deletes expired objects.
// Only one goroutine may call it at a time.
func (s *Scheduler) enforceRetention(ctx context.Context, prune bool) error {
	if s.config.Retention == 0 {
		return nil
	}
	in := s.config.Source.incarnation()
	if s.ledger == nil {
		loaded, err := s.repo.loadLedger(ctx, in)
		if err != nil {
			return err
		}
		s.ledger = loaded
	}
	if base := s.current().base; base.Key != "" {
		s.ledger.Observe(base.Index)
	}
	err := s.repo.saveLedger(ctx, s.ledger)
	if prune { // also if the store is full
		err = cmp.Or(err, s.repo.prune(ctx, in, s.ledger.Ledger, s.config.Retention))
	}
	return err
}
