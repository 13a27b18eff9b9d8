package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func file(lines ...string) *fstest.MapFile {
	return &fstest.MapFile{Data: []byte(strings.Join(lines, "\n") + "\n")}
}

func TestCheckReportsBrokenReferences(t *testing.T) {
	root := fstest.MapFS{
		"Makefile":                    file("test: lint", "\tgo test -run TestA|TestGone"),
		"docs/reference/semantics.md": file("## 1 Names", "- 1.1 A name."),
		"examples/go/main.go":         file("func main() {", "\tone()", "", "\t\ttwo()", "}"),
		"docs/README.md":              file("[a](good.md) [b](link.md) [c](target.md) [d](snippet.md)"),
		"docs/good.md":                file("# One, two `x`", "[a](reference/semantics.md) [b](#one-two-x) `make test`"),
		"docs/link.md":                file("[a](gone.md)", "[b](good.md#two)", "[c](https://example.org/x)"),
		"docs/target.md":              file("`make gone`", "you make progress"),
		"docs/snippet.md":             file("<!-- from examples/go/main.go -->", "```go", "one()", "two()", "```"),
		"docs/old.md":                 file("<!-- from examples/go/main.go -->", "```go", "one()", "three()", "```"),
		"x_test.go":                   file("func TestAcquire(t *testing.T) {}"),
		"server/x.go":                 file("// HF-1.1, HF-1.2 and HF-1"),
		"README.md":                   file(slices.Repeat([]string{"x"}, 151)...),
	}
	got, err := check(root, []string{
		"docs/good.md", "docs/link.md", "docs/target.md", "docs/snippet.md", "docs/old.md", "server/x.go", "README.md", "Makefile", "x_test.go",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"docs/link.md:1: broken link: gone.md",
		"docs/link.md:2: unknown heading: good.md#two",
		`docs/target.md:1: unknown make target "gone"`,
		"docs/old.md:1: not listed in docs/README.md",
		"docs/old.md:1: snippet differs from examples/go/main.go",
		"server/x.go:1: unknown clause HF-1.2",
		"README.md:151: 151 lines exceed the limit of 150",
		"Makefile:2: unknown Go test TestGone",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestGuidesLinkToClauses(t *testing.T) {
	root := fstest.MapFS{
		"docs/README.md": file("[a](guides/a.md) [b](design/b.md) [c](reference/semantics.md)"),
		semantics:        file("## 1 Names", `- **1.1** <a id="hf-1.1"></a>A.`, `- **1.2** <a id="hf-1.2"></a>B.`, "- **1.3** C."),
		"docs/guides/a.md": file(
			"[HF-1.1](../reference/semantics.md#hf-1.1), but not HF-1.2.",
			"[HF-1.1](../reference/semantics.md#hf-1.2)",
			"[HF-1.1](../reference/semantics.md#1-names)",
			"[HF-1.3](../reference/semantics.md#hf-1.3)",
		),
		"docs/design/b.md": file("HF-1.1"),
	}
	got, err := check(root, []string{"docs/guides/a.md", "docs/design/b.md", semantics})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"docs/guides/a.md:4: unknown heading: ../reference/semantics.md#hf-1.3",
		"docs/guides/a.md:1: HF-1.2 must be a link to docs/reference/semantics.md#hf-1.2",
		"docs/guides/a.md:2: HF-1.1 must be a link to docs/reference/semantics.md#hf-1.1",
		"docs/guides/a.md:3: HF-1.1 must be a link to docs/reference/semantics.md#hf-1.1",
		`docs/reference/semantics.md:4: clause 1.3 needs the anchor <a id="hf-1.3"></a>`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
