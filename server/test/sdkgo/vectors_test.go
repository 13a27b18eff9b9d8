package sdkgo

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-1.1, HF-1.2: the SDK passes names through unchanged, and the server validates them.
func TestNameVectors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		data, err := os.ReadFile("../../../conformance/vectors/names.json")
		if err != nil {
			t.Fatal(err)
		}
		type text struct {
			Text   string
			Repeat int
			Tail   string
			Valid  bool
		}
		var all struct{ Names, Namespaces []text }
		if err := json.Unmarshal(data, &all); err != nil {
			t.Fatal(err)
		}
		if len(all.Names) == 0 || len(all.Namespaces) == 0 {
			t.Fatal("there are no vectors")
		}
		srv := startServer(t)
		try := func(c text, invalidErr error, use func(string) error) {
			t.Helper()
			name := strings.Repeat(c.Text, max(1, c.Repeat)) + c.Tail
			err := use(name)
			if errors.Is(err, invalidErr) == c.Valid || c.Valid && err != nil {
				t.Errorf("%.80q: %v", name, err)
			}
		}
		named := newClient(t, holdfast.Endpoints(srv.URL()), holdfast.WithNamespace("names"))
		for _, c := range all.Names {
			try(c, holdfast.ErrInvalidName, func(name string) error {
				_, _, err := named.Lock(name).TryAcquire(testContext(t))
				return err
			})
		}
		for _, c := range all.Namespaces {
			try(c, holdfast.ErrInvalidArgument, func(namespace string) error {
				in := newClient(t, holdfast.Endpoints(srv.URL()), holdfast.WithNamespace(namespace))
				_, _, err := in.Lock("a").TryAcquire(testContext(t))
				return err
			})
		}
	})
}
