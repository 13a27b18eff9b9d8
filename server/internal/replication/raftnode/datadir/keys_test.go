package datadir

import (
	"errors"
	"os"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// HF-18.4, HF-26.7: only the failure Removed lets a node rejoin, which leaves the old files on its volume.
func TestRemovedNodeCannotChangeEncryption(t *testing.T) {
	key, none := encryptiontest.NewSource(t), encryption.KeySource{}
	for name, test := range map[string]struct {
		before, after encryption.KeySource
		want          StartFailure
	}{
		"key added":    {none, key, NotEncrypted},
		"key omitted":  {key, none, KeyUnavailable},
		"key replaced": {key, encryptiontest.NewSource(t), Removed},
		"no key":       {none, none, Removed},
	} {
		path := t.TempDir()
		d, err := OpenWith(t.Context(), path, Options{Key: test.before})
		if err == nil {
			err = errors.Join(d.Bootstrap(), os.WriteFile(d.file(DatabaseFile), nil, 0o600), d.MarkRemoved(), d.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		_, err = OpenWith(t.Context(), path, Options{Key: test.after})
		if failed, ok := errors.AsType[*StartError](err); !ok || failed.Failure != test.want {
			t.Errorf("%s: got %v, want failure %d", name, err, test.want)
		}
	}
}
