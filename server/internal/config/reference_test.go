package config

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the generated files")

const (
	typesPath       = "../../deploy/aws/setting-types.json"
	referencePath   = "../../../docs/reference/configuration.md"
	referenceHeader = `<!-- Generated from server/internal/config by "make generate". DO NOT EDIT. -->

# Configuration reference

A flag overrides an environment variable, which overrides a key in the file. Each dot in a key stands
for one level of nesting. [Configuring a node](../guides/installing.md#configure-a-node) describes the syntax.

## Node
`
	tableHeader = "\n| Key | Flag and variable | Type | Description |\n|---|---|---|---|\n"
)

func TestReferenceIsUpToDate(t *testing.T) {
	for path, want := range map[string]string{referencePath: renderReference(), typesPath: renderTypes(t)} {
		if *update {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("%s is out of date: run 'make generate', or this test with -update", path)
		}
	}
}

// renderTypes lists the type of every key, for the AWS module to check its settings during a plan.
func renderTypes(t *testing.T) string {
	types := map[string]string{}
	for _, f := range allFieldsOf(reflect.TypeFor[Config]()) {
		switch {
		case f.hidden():
		case isSection(f.Type):
			types[f.key] = "section"
		case f.Type.Kind() == reflect.Slice && isSection(f.Type.Elem()):
			types[f.key] = "sections"
			for _, item := range settingsOf(f.Type.Elem()) {
				types[f.key+"."+item.key] = typeName(item.Type)
			}
		default:
			types[f.key] = typeName(f.Type)
		}
	}
	data, err := json.MarshalIndent(types, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return string(data) + "\n"
}

func renderReference() string {
	var top, sections strings.Builder
	for _, f := range allFieldsOf(reflect.TypeFor[Config]()) {
		switch nested := strings.Contains(f.key, "."); {
		case f.hidden(), isSection(f.Type) && nested:
		case isSection(f.Type):
			fmt.Fprintf(&sections, "\n## %s\n\n%s.\n%s", f.key, describe(f), tableHeader)
		case nested:
			renderSetting(&sections, f)
		default:
			renderSetting(&top, f)
		}
	}
	return referenceHeader + tableHeader + top.String() + sections.String()
}

func renderSetting(b *strings.Builder, f field) {
	names := "`" + f.env() + "`"
	if f.hasFlag() {
		names = "`--" + f.flag() + "`<br>" + names
	}
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", f.key, names, typeName(f.Type), describe(f))
	if f.Type.Kind() == reflect.Slice && isSection(f.Type.Elem()) {
		for _, item := range settingsOf(f.Type.Elem()) {
			fmt.Fprintf(b, "| `%s[].%s` | | %s | %s |\n", f.key, item.key, typeName(item.Type), describe(item))
		}
	}
}

// codePattern matches the parts of a help text that are set as code.
var codePattern = regexp.MustCompile(`--[a-z-]+|host:port|\w+://[^\s,;)]*|\*`)

func describe(f field) string {
	text := codePattern.ReplaceAllString(f.Tag.Get("help"), "`$0`")
	if value := f.Tag.Get("default"); value != "" {
		text += " (default: `" + value + "`)"
	}
	return strings.ToUpper(text[:1]) + strings.ReplaceAll(text[1:], "|", `\|`)
}
