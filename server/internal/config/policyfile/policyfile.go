// Package policyfile reads and writes the policy in the form that operators edit: YAML or JSON, with
// durations such as 1h30m.
package policyfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/xhit/go-str2duration/v2"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/input/parse"
	"github.com/holdfast-dev/holdfast/server/internal/input/yamldoc"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/jsoncodec"
)

// Parse reads a policy and validates it, but does not look for slips, which the current policy may excuse. An
// error may have a Hint method.
func Parse(input io.Reader) (*holdfastv1.Policy, error) {
	data, err := policyJSON(input)
	if err != nil {
		if _, ok := errors.AsType[*yamldoc.Error](err); ok {
			return nil, err
		}
		return nil, errors.New(strings.Join(strings.Fields(err.Error()), " ")) // YAML errors span several lines
	}
	p := &holdfastv1.Policy{}
	if invalid := jsoncodec.Unmarshal(data, p); invalid != nil {
		return nil, config.Errorf(snakeCaseFields(invalid.GetHint()), "%s", invalid.GetMessage())
	}
	if _, err := policy.Compile(policyproto.FromProto(p)); err != nil {
		return nil, err
	}
	return p, nil
}

var wordBoundaryPattern = regexp.MustCompile(`([a-z])([A-Z])`)

// snakeCaseFields respells a hint that lists JSON fields, because policy files use min_hold instead of minHold.
func snakeCaseFields(hint string) string {
	if !strings.HasPrefix(hint, "valid fields") {
		return hint
	}
	return strings.ToLower(wordBoundaryPattern.ReplaceAllString(hint, "${1}_$2"))
}

// policyJSON converts a policy from YAML to JSON.
func policyJSON(input io.Reader) ([]byte, error) {
	document, err := yamldoc.Parse(input)
	switch {
	case err != nil:
		return nil, err
	case document == nil:
		return []byte("{}"), nil
	case document.Kind != yaml.MappingNode:
		return nil, errors.New("must be a mapping with the keys roles, quotas, audit and locks")
	}
	if err := checkPolicyYAML(document, ""); err != nil {
		return nil, err
	}
	var fields map[string]any
	if err := document.Decode(&fields); err != nil {
		return nil, err
	}
	if inner := fields["policy"]; inner != nil && (len(fields) == 1 || len(fields) == 2 && fields["revision"] != nil) {
		return json.Marshal(inner) // the output of `policy get --output json`
	}
	return json.Marshal(fields)
}

// checkPolicyYAML rejects values that would silently change meaning. For example, a template that
// leaves `prefix:` blank would grant access to the whole namespace.
func checkPolicyYAML(node *yaml.Node, path string) error {
	if node.Kind == yaml.ScalarNode && node.ShortTag() != "!!null" && strings.Contains(path, "locks[") {
		if err := normalizeLockSetting(node, path); err != nil {
			return err
		}
	}
	if isZero(node) && quotaLimitPath.MatchString(path) {
		return fmt.Errorf("line %d: %s must be at least 1; omit it for no limit, or remove the role to deny access", node.Line, path)
	}
	if _, err := parse.Decimal(cmp.Or(node.Alias, node).Value); errors.Is(err, parse.ErrNotInteger) && integerPath.MatchString(path) {
		return fmt.Errorf("line %d: %s %w", node.Line, path, err)
	}
	switch node.ShortTag() {
	case "!!null":
		return fmt.Errorf("line %d: %s has no value", node.Line, path)
	case "!!timestamp":
		return fmt.Errorf("line %d: %s looks like a date and must be quoted", node.Line, path)
	}
	for i, child := range node.Content {
		childPath := fmt.Sprintf("%s[%d]", path, i)
		if node.Kind == yaml.MappingNode { // keys and values alternate
			childPath = strings.TrimPrefix(path+"."+node.Content[i-i%2].Value, ".")
		}
		if err := checkPolicyYAML(child, childPath); err != nil {
			return err
		}
	}
	return nil
}

var (
	quotaLimitPath   = regexp.MustCompile(`quotas\[\d+]\.(max\w+|rate)$`)
	integerPath      = regexp.MustCompile(`(?i)\.(max_?(sessions|grants|waiters|watches|bytes)|rate|burst|permits|rank|resize)$`)
	lockCountPath    = regexp.MustCompile(`(?i)\.(max_?waiters|permits|rank)$`)
	lockDurationPath = regexp.MustCompile(`(?i)\.((min|max)_?(ttl|hold)|lock_?delay)$`)
)

// isZero reports whether a numeric field would read a node as 0, which it also does for 0.0 and "0".
func isZero(node *yaml.Node) bool {
	x, err := parse.Float(cmp.Or(node.Alias, node).Value)
	return err == nil && x == 0
}

// normalizeLockSetting rewrites a duration such as 1h30m in seconds, as JSON requires. It rejects 0, which
// would inherit the value of a shorter prefix instead of overriding it.
func normalizeLockSetting(node *yaml.Node, path string) error {
	if isZero(node) && strings.HasSuffix(path, ".resize") { // the only setting that is not inherited
		return fmt.Errorf("line %d: %s must be at least 1; omit it to keep the semaphore's own size, or freeze the name", node.Line, path)
	}
	zero := isZero(node) && lockCountPath.MatchString(path)
	if isKey := strings.HasSuffix(path, "."+node.Value); !isKey && lockDurationPath.MatchString(path) {
		d, err := str2duration.ParseDuration(node.Value)
		if err != nil {
			return fmt.Errorf("line %d: %s must be a duration such as 500ms, 30s, 1h30m or 30d", node.Line, path)
		}
		node.Value, zero = strconv.FormatFloat(d.Seconds(), 'f', -1, 64)+"s", d == 0
	}
	if node.ShortTag() == "!!int" && strings.HasPrefix(node.Value, "-") {
		return fmt.Errorf("line %d: %s must be at least 1", node.Line, path)
	}
	if zero {
		return fmt.Errorf("line %d: %s must not be 0; omit it to inherit the value of a shorter prefix", node.Line, path)
	}
	return nil
}

// Format returns a policy as YAML with its fields in schema order, or nothing if it is empty.
func Format(p *holdfastv1.Policy) ([]byte, error) {
	data, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(p)
	if err != nil || proto.Size(p) == 0 {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return nil, err
	}
	usePlainStyle(&document)
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err = errors.Join(encoder.Encode(&document), encoder.Close())
	return out.Bytes(), err
}

// usePlainStyle removes the JSON syntax, including the quotes that protojson puts around 64-bit integers.
func usePlainStyle(node *yaml.Node) {
	node.Style = 0
	for i, child := range node.Content {
		if node.Kind == yaml.MappingNode && i%2 == 1 && node.Content[i-1].Value == "max_bytes" {
			child.Tag = "!!int"
		}
		usePlainStyle(child)
	}
}

// Diff returns a unified diff, or "" if the policies are equal.
func Diff(current, desired *holdfastv1.Policy) (string, error) {
	before, beforeErr := Format(current)
	after, afterErr := Format(desired)
	_, difference, _ := strings.Cut(string(diff.Diff("current", before, "new", after)), "\n") // drop the "diff" line
	return difference, errors.Join(beforeErr, afterErr)
}
