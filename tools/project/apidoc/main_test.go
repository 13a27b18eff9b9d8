package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestPagesShowExportedAPI(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"a.go": {Data: []byte(`package a

// Client has [Client.Close], uses [example.org/a/b.B] and is an [io.Closer].
type Client struct{ hidden int }

func (c *Client) Close() error { return hidden() }

func hidden() error { return nil }
`)},
		"a_test.go": {Data: []byte("package a_test\n\nfunc ExampleClient() { println(42) }\n")},
		"b/b.go":    {Data: []byte("package b\n\nconst B = 1\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := run("example.org/a", dir, out, []string{"b"}); err != nil {
		t.Fatal(err)
	}
	for name, parts := range map[string][]string{
		"index.md": {
			`<a id="Client.Close">`, "func (c *Client) Close() error\n", "println(42)",
			`href="#Client.Close"`, `href="b.html#B"`, `href="https://pkg.go.dev/io#Closer"`,
		},
		"b.md": {`import "example.org/a/b"`, `<a id="B">`},
	} {
		text, err := os.ReadFile(filepath.Join(out, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range parts {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s lacks %q:\n%s", name, want, text)
			}
		}
		if strings.Contains(string(text), "hidden") {
			t.Errorf("%s shows an unexported name:\n%s", name, text)
		}
	}
}
