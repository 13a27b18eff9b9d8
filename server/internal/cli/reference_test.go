package cli

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

var update = flag.Bool("update", false, "rewrite docs/reference/cli.md")

const (
	referencePath   = "../../../docs/reference/cli.md"
	referenceHeader = `<!-- Generated from server/internal/cli by "make generate". DO NOT EDIT. -->

# CLI reference

To use locks in shell scripts, start with [Running commands under a lock](../guides/cli.md).

| Command | Description |
|---|---|
`
)

func TestReferenceIsUpToDate(t *testing.T) {
	// Some flags take their defaults from the environment.
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "HOLDFAST_") {
			t.Setenv(name, "")
		}
	}
	want := renderReference(newRootCommand(&cmdutil.Env{}))
	if *update {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/reference/cli.md is out of date: run 'make generate', or this test with -update")
	}
}

// renderReference returns a Markdown index of the commands, followed by the help for each.
func renderReference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString(referenceHeader)
	for _, cmd := range root.Commands() {
		fmt.Fprintf(&b, "| [`%s`](#holdfast-%[1]s) | %s |\n", cmd.Name(), cmd.Short)
	}
	renderCommand(&b, root)
	return b.String()
}

func renderCommand(b *strings.Builder, cmd *cobra.Command) {
	heading := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		heading = "###"
	}
	var sections []string
	add := func(title, text string) {
		if text != "" {
			sections = append(sections, title+strings.TrimRight(text, "\n"))
		}
	}
	add("", cmd.Long)
	if cmd.Runnable() {
		add("Usage:\n  ", cmd.UseLine())
	}
	add("Aliases:\n  ", strings.Join(cmd.Aliases, ", "))
	add("Examples:\n", cmd.Example)
	add("Flags:\n", cmd.LocalNonPersistentFlags().FlagUsagesWrapped(100))
	add("Flags for all subcommands:\n", cmd.PersistentFlags().FlagUsagesWrapped(100))
	fmt.Fprintf(b, "\n%s %s\n\n%s.\n\n```text\n%s\n```\n",
		heading, cmd.CommandPath(), cmd.Short, strings.Join(sections, "\n\n"))
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			renderCommand(b, sub)
		}
	}
}
