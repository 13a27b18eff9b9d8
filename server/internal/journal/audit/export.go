package audit

import (
	"errors"
	"fmt"
	"io"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Export writes the records of a directory as plain JSON Lines, by category and in the order of the files. It checks
// the hashes, but not the signatures. A damaged line ends its category, and is reported after the others.
func Export(w io.Writer, dir string, cipherOf func(dir string) (encryption.Cipher, error)) (err error) {
	for _, category := range activity.Categories {
		r := &chainReader{}
		if err := r.open(dir, category, cipherOf); err != nil {
			r.close()
			return err
		}
		err = errors.Join(err, r.export(w))
		r.close()
	}
	return err
}

func (r *chainReader) export(w io.Writer) error {
	if len(r.files) == 0 {
		return fmt.Errorf("%s has no %s files", r.at.File, r.Category)
	}
	for l, err := range r.lines() {
		if err == nil && l.sealed != nil {
			err = errNoKeyset
		}
		if err == nil && l.checkpoint == nil {
			_, err = w.Write(l.text())
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r.at.location(), err)
		}
	}
	return nil
}
