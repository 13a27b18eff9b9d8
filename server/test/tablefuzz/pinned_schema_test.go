package tablefuzz

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// storedEnums are the types of package locktable whose values occur in the log or in the replicated state.
var storedEnums = []string{
	"recordKind", "extensionTag", "dedupKind", "backlogKind", "suspension", "Outcome", "Rejection", "EndReason", "CauseCode",
	"Mode", "DeadlockAction", "PlacementState", "QuotaScope", "Resource", "GraceCause",
}

// schema is a set of lines: the fields of the log and of the directory's records, the number of values of each
// stored enum, and the limits that all replicas must share.
type schema map[string]bool

func currentSchema(t *testing.T) schema {
	s := schema{}
	for _, root := range []protoreflect.ProtoMessage{&logv1.Entry{}, &dirv1.Directory{}, &dirv1.StoredExports{}} {
		s.addMessage(root.ProtoReflect().Descriptor())
	}
	sizes := enumSizes(t)
	for _, name := range storedEnums {
		size := sizes[strings.ToLower(name)]
		if size == 0 {
			t.Fatalf("package locktable has no constants of type %s", name)
		}
		s[fmt.Sprintf("constants %s %d", name, size)] = true
	}
	for _, limits := range []any{lockcmd.DefaultTuning, lockcmd.DefaultLimits} {
		for field, value := range reflect.ValueOf(limits).Fields() {
			s[fmt.Sprintf("default %s %v", field.Name, value)] = true
		}
	}
	return s
}

func fieldLine(f protoreflect.FieldDescriptor) string {
	kind := f.Kind().String()
	if f.Message() != nil {
		kind = string(f.Message().Name())
	}
	return fmt.Sprintf("field %s = %d %v %s", f.FullName(), f.Number(), f.Cardinality(), kind)
}

func (s schema) addMessage(message protoreflect.MessageDescriptor) {
	for fields, i := message.Fields(), 0; i < fields.Len(); i++ {
		field := fields.Get(i)
		if s[fieldLine(field)] {
			continue
		}
		s[fieldLine(field)] = true
		if m := field.Message(); m != nil {
			s.addMessage(m)
		}
		for j := 0; field.Enum() != nil && j < field.Enum().Values().Len(); j++ {
			value := field.Enum().Values().Get(j)
			s[fmt.Sprintf("value %s = %d", value.FullName(), value.Number())] = true
		}
	}
}

// enumSizes returns the length of the constant declarations of each type, by its name in lower case. It reads
// the source, because some of the types are internal.
func enumSizes(t *testing.T) map[string]int {
	var paths []string
	for _, dir := range []string{"lockcmd", "internal/encoding", "internal/state"} {
		matches, err := filepath.Glob(filepath.Join("../../internal/locktable", dir, "*.go"))
		noError(t, err)
		paths = append(paths, matches...)
	}
	sizes := map[string]int{}
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		noError(t, err)
		for _, declaration := range file.Decls {
			if block, ok := declaration.(*ast.GenDecl); ok && block.Tok == token.CONST {
				typ := block.Specs[0].(*ast.ValueSpec).Type
				if qualified, ok := typ.(*ast.SelectorExpr); ok {
					typ = qualified.Sel
				}
				if name, ok := typ.(*ast.Ident); ok {
					sizes[strings.ToLower(name.Name)] += len(block.Specs)
				}
			}
		}
	}
	return sizes
}

func pinnedSchema(t *testing.T, version int) schema {
	t.Helper()
	text := readPinned(t, version, "schema", func(t *testing.T) []byte {
		return []byte(strings.Join(slices.Sorted(maps.Keys(currentSchema(t))), "\n") + "\n")
	})
	s := schema{}
	for line := range strings.Lines(string(text)) {
		s[strings.TrimSpace(line)] = true
	}
	return s
}

// without returns the lines with the given prefix that other lacks.
func (s schema) without(other schema, prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(line string) bool { return other[line] || !strings.HasPrefix(line, prefix) })
}

// HF-10.7
func TestPinnedSchemaIsCurrent(t *testing.T) {
	current, pinned := currentSchema(t), pinnedSchema(t, lockcmd.MaxSemanticsVersion)
	if !maps.Equal(current, pinned) {
		t.Errorf("the schema differs from %s\n  added: %q\nremoved: %q\n%s",
			pinnedPath(lockcmd.MaxSemanticsVersion, "schema"), current.without(pinned, ""), pinned.without(current, ""), advice)
	}
	for version := 1; version < lockcmd.MaxSemanticsVersion; version++ {
		old := pinnedSchema(t, version)
		if removed := slices.Concat(old.without(current, "field"), old.without(current, "value"), old.without(current, "default")); len(removed) > 0 {
			t.Errorf("the logs of version %d still need %q", version, removed)
		}
	}
}

// HF-10.7: an older build would skip a field that it does not know, and apply the rest of the command.
func TestPinnedSchemaOfMinVersionHasEveryField(t *testing.T) {
	schemas := map[uint32]schema{}
	for version := 1; version <= lockcmd.MaxSemanticsVersion; version++ {
		schemas[uint32(version)] = pinnedSchema(t, version)
	}
	for _, input := range corpus(t) {
		run(parse(input), hooks{applied: func(_ *peerv1.Call, a protoconv.Applied) {
			version := max(a.Command.MinVersion(), 1)
			frame, err := logcodec.Encode(logcodec.Entry{Version: version, Commands: []lockcmd.Command{a.Command}})
			noError(t, err)
			const frameHeaderSize = 5
			entry, used := &logv1.Entry{}, schema{}
			noError(t, entry.UnmarshalVT(frame[frameHeaderSize:]))
			used.addSetFields(entry.ProtoReflect())
			if unknown := used.without(schemas[version], ""); len(unknown) > 0 {
				t.Fatalf("%T.MinVersion returns %d, but that version lacks %q", a.Command, version, unknown)
			}
		}})
	}
}

func (s schema) addSetFields(message protoreflect.Message) {
	for field, value := range message.Range {
		s[fieldLine(field)] = true
		switch {
		case field.Message() != nil && field.IsList():
			for i := range value.List().Len() {
				s.addSetFields(value.List().Get(i).Message())
			}
		case field.Message() != nil:
			s.addSetFields(value.Message())
		}
	}
}
