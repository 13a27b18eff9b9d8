// Package yamldoc reads the YAML or JSON that an operator writes, with decimal numbers and in bounded time and
// memory (HF-13.1).
package yamldoc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
)

const (
	// maxBytes bounds the text, and also the document with its aliases expanded.
	maxBytes  = 4 << 20
	nodeBytes = 8 // what a node counts besides its value
	maxDepth  = 32
	// maxKeys bounds a mapping, because the decoder compares every pair of its keys.
	maxKeys = 1000
)

// Error is a problem with a document. Unlike some errors of the decoder, it quotes no value, which may be a secret.
type Error struct{ message, hint string }

func (e *Error) Error() string { return e.message }

// Hint suggests a fix, or is empty.
func (e *Error) Hint() string { return e.hint }

// Parse returns the root of the only document in the input, or nil if there is none. The result is safe to decode.
func Parse(input io.Reader) (*yaml.Node, error) {
	data, err := io.ReadAll(io.LimitReader(input, maxBytes+1))
	if err != nil {
		return nil, &Error{message: err.Error()}
	}
	if len(data) > maxBytes {
		return nil, &Error{message: fmt.Sprintf("is larger than %d MiB", maxBytes>>20)}
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	var document yaml.Node
	if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, explain(err, data)
	}
	if !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF) {
		return nil, &Error{"must contain a single YAML document", "remove the --- separator"}
	}
	root := document.Content[0]
	if err := new(walker).visit(root, 0); err != nil {
		return nil, err
	}
	return root, nil
}

var wrongSpacePattern = regexp.MustCompile(`(?m)^ *[\t\x{a0}]|[:-]\x{a0}`)

// explain names the cause of a syntax error that cannot be seen in an editor.
func explain(syntax error, data []byte) error {
	at := wrongSpacePattern.FindIndex(data)
	if at == nil || !strings.Contains(syntax.Error(), " line ") { // other errors may quote a value
		return syntax
	}
	line := 1 + bytes.Count(data[:at[0]], []byte("\n"))
	return &Error{syntax.Error(), fmt.Sprintf("line %d has a tab or a no-break space where YAML needs a space", line)}
}

// walker visits a document as the decoder will, following its aliases.
type walker struct{ bytes int }

func (w *walker) visit(node *yaml.Node, depth int) error {
	w.bytes += nodeBytes + len(node.Value)
	switch {
	case w.bytes > maxBytes:
		return &Error{message: fmt.Sprintf("is larger than %d MiB with its aliases expanded", maxBytes>>20)}
	case depth > maxDepth:
		return &Error{message: fmt.Sprintf("line %d: is nested more than %d levels deep", node.Line, maxDepth)}
	case node.Kind == yaml.AliasNode:
		return w.visit(node.Alias, depth+1)
	case node.Kind == yaml.ScalarNode:
		useDecimal(node)
	case node.Kind == yaml.MappingNode:
		if err := checkKeys(node); err != nil {
			return err
		}
	}
	for _, child := range node.Content {
		if err := w.visit(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// useDecimal makes 010 mean ten instead of eight. It turns 0x10 into text, which a numeric field refuses.
// YAML takes 08 for a float, so this makes it an integer too.
func useDecimal(node *yaml.Node) {
	tag := node.ShortTag()
	if tag != "!!int" && tag != "!!float" {
		return
	}
	if digits, err := parse.Decimal(node.Value); err == nil {
		node.Value, node.Tag = digits, ""
	} else if tag == "!!int" && node.Style&yaml.TaggedStyle == 0 {
		node.Tag = "!!str"
	}
}

// checkKeys reports the first repeated key. The decoder would report every pair.
func checkKeys(mapping *yaml.Node) error {
	lines := map[string]int{}
	for i := 0; i < len(mapping.Content); i += 2 {
		key := mapping.Content[i]
		if first, ok := lines[key.Value]; ok {
			return &Error{
				fmt.Sprintf("line %d: mapping key %.40q already defined at line %d", key.Line, key.Value, first),
				`remove one of them, or begin each entry of a list with "- "`,
			}
		}
		lines[key.Value] = key.Line
		if len(lines) > maxKeys {
			return &Error{message: fmt.Sprintf("line %d: the mapping has more than %d keys", mapping.Line, maxKeys)}
		}
	}
	return nil
}
