package scripted

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/checker"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func fieldOf(m protoreflect.Message, name string) (protoreflect.FieldDescriptor, error) {
	f := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	if f == nil {
		return nil, fmt.Errorf("%s has no field %q", m.Descriptor().Name(), name)
	}
	return f, nil
}

// findField returns the field at a path such as declaration.id, and the message that has it.
func findField(m protoreflect.Message, path string) (protoreflect.Message, protoreflect.FieldDescriptor, error) {
	name, rest, nested := strings.Cut(path, ".")
	f, err := fieldOf(m, name)
	switch {
	case err != nil || !nested:
		return m, f, err
	case f.Message() == nil || f.IsList():
		return nil, nil, fmt.Errorf("%s has no field %q", name, rest)
	}
	return findField(m.Get(f).Message(), rest)
}

func getField(m protoreflect.Message, path string) (string, error) {
	m, f, err := findField(m, path)
	if err != nil {
		return "", err
	}
	return fieldText(f, m.Get(f)), nil
}

func fieldText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if !f.IsList() {
		return valueText(f, v)
	}
	texts := make([]string, v.List().Len())
	for i := range texts {
		texts[i] = valueText(f, v.List().Get(i))
	}
	return strings.Join(texts, ",")
}

func valueText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if f.Enum() != nil {
		return strings.TrimPrefix(string(f.Enum().Values().ByNumber(v.Enum()).Name()), enumPrefix(f.Enum()))
	}
	if f.Message() == nil {
		return v.String()
	}
	switch m := v.Message().Interface().(type) {
	case *durationpb.Duration:
		return m.AsDuration().String()
	case *v1.GrantRef:
		return strconv.FormatInt(m.GetGrantId(), 10)
	case *v1.Claim:
		if m.GetTake() > 0 {
			return fmt.Sprintf("%s:%d/%d", m.GetName(), m.GetTake(), m.GetPermits())
		}
		return m.GetName() + ":" + checker.ModeName(m.GetMode())
	}
	return "{" + describe(v.Message()) + "}"
}

func enumPrefix(e protoreflect.EnumDescriptor) string {
	return strings.TrimSuffix(string(e.Values().Get(0).Name()), "UNSPECIFIED")
}

// describe lists the fields of a message that are set, except for its stamp.
func describe(m protoreflect.Message) string {
	var parts []string
	for i := range m.Descriptor().Fields().Len() {
		if f := m.Descriptor().Fields().Get(i); m.Has(f) && f.Name() != "stamp" {
			parts = append(parts, string(f.Name())+"="+fieldText(f, m.Get(f)))
		}
	}
	return strings.Join(parts, " ")
}

func (c *Cluster) setFields(m proto.Message, fields map[string]string) error {
	for _, path := range slices.Sorted(maps.Keys(fields)) {
		if err := c.setField(m.ProtoReflect(), path, fields[path]); err != nil {
			return fmt.Errorf("%s=%s: %w", path, fields[path], err)
		}
	}
	return nil
}

// setField sets the field at a path such as grant.depth or lock.holders.0.owner.
func (c *Cluster) setField(m protoreflect.Message, path, text string) error {
	name, rest, nested := strings.Cut(path, ".")
	f, err := fieldOf(m, name)
	switch {
	case err != nil:
		return err
	case !nested:
		return c.assign(m, f, text)
	case f.Message() == nil:
		return fmt.Errorf("%s has no field %q", name, rest)
	case !f.IsList():
		return c.setField(m.Mutable(f).Message(), rest, text)
	}
	position, rest, _ := strings.Cut(rest, ".")
	i, err := strconv.ParseUint(position, 10, 8)
	if err != nil {
		return fmt.Errorf("%s is a list, so an index must follow it", name)
	}
	list := m.Mutable(f).List()
	for list.Len() <= int(i) {
		list.AppendMutable()
	}
	return c.setField(list.Get(int(i)).Message(), rest, text)
}

// assign rewrites a value in the protobuf text format, and parses that. An empty value clears the field.
func (c *Cluster) assign(m protoreflect.Message, f protoreflect.FieldDescriptor, text string) error {
	m.Clear(f)
	if text == "" {
		return nil
	}
	values := []string{text}
	if f.IsList() {
		values = strings.Split(text, ",")
	}
	var source strings.Builder
	for _, value := range values {
		d, err := time.ParseDuration(value)
		switch {
		case f.Enum() != nil:
			value = enumPrefix(f.Enum()) + value
		case f.Kind() == protoreflect.StringKind && strings.HasPrefix(value, "@"):
			value = strconv.Quote(c.URL(value[1:]))
		case f.Kind() == protoreflect.StringKind:
			value = strconv.Quote(value)
		case err == nil && f.Message() != nil:
			value = fmt.Sprintf("{seconds:%d nanos:%d}", d/time.Second, d%time.Second)
		case err == nil && strings.HasPrefix(value, "+"):
			value = strconv.FormatInt(c.clusterTime(d), 10)
		}
		fmt.Fprintf(&source, "%s:%s ", f.Name(), value)
	}
	parsed := m.New().Interface()
	if err := prototext.Unmarshal([]byte(source.String()), parsed); err != nil {
		return err
	}
	proto.Merge(m.Interface(), parsed)
	return nil
}

// copyFields copies the fields of from that to also has, by name.
func copyFields[T proto.Message](to T, from proto.Message) T {
	for f, v := range proto.Clone(from).ProtoReflect().Range {
		if same, err := fieldOf(to.ProtoReflect(), string(f.Name())); err == nil {
			to.ProtoReflect().Set(same, v)
		}
	}
	return to
}
