package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// HF-11.14, HF-11.15, HF-13.1
func TestFilesSavedOnWindows(t *testing.T) {
	t.Parallel()
	for _, saved := range []encoding.Encoding{
		unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%v: %v", saved, err)
			}
		}
		ca := pkitest.NewCA(t)
		dir := ca.Dir(ca.Node("n1"))
		in := func(name string) string { return filepath.Join(dir, name) }
		key, keyID := encryption.GenerateKey()
		token := strings.Repeat("t", 32)
		files := map[string]string{"token": token + "\n", "key": key + "\n"}
		for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
			data, err := os.ReadFile(in(name))
			must(err)
			files[name] = string(data)
		}
		for name, text := range files {
			text, err := saved.NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
			must(err)
			must(os.WriteFile(in(name), []byte(text), 0o600))
		}

		for _, args := range [][]string{
			{"config", "check", "--dir", in("data"), "--bootstrap", "--tls-dir", dir, "--admin-token-file", in("token"), "--encryption-key", in("key")},
			{"cert", "inspect", in("tls.crt")},
			{"encryption", "keygen", "--add", in("key")},
		} {
			var out strings.Builder
			if code := run(t.Context(), "", args, nil, &out, &out); code != exit.OK {
				t.Errorf("%v: %v: exit code %d: %s", saved, args, code, &out)
			}
		}
		if ids, err := (encryption.KeySource{Location: in("key")}).IDs(); len(ids) != 2 || ids[1] != keyID {
			t.Errorf("%v: got keys %v, %v; want a new one and %s", saved, ids, err, keyID)
		}
		_, err := credentials.LoadTLSFiles(in("ca.crt"), in("tls.crt"), in("tls.key"))
		must(err)
		source, err := credentials.File(in("token"))
		must(err)
		if got, _ := source.Token(t.Context()); got != token {
			t.Errorf("%v: got token %q", saved, got)
		}
	}
}
