package engine

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/conformance/internal/match"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// callServer executes a call step, which sends JSON directly to the server to test requests that
// SDKs never make.
func (ex *execution) callServer(s *scenario.Step) error {
	method := s.Args[0]
	if !strings.Contains(method, "/") {
		method = "LockService/" + method
	}
	body, err := ex.expand(s.Args[1])
	if err != nil {
		return err
	}
	node := ex.env.Servers.Nodes[0]
	if name := s.Opt("node"); name != "" {
		node = ex.env.Servers.Node(name)
		if node == nil {
			return fmt.Errorf("unknown node %s", name)
		}
	}
	start := time.Now()
	resp, reason, err := post(ex.ctx, node.Client, node.URL+"/holdfast.v1."+method, body, ex.scaled(defaultTimeout))
	if err != nil {
		return err
	}
	ex.logf("    %s%s", reason, resp)
	w := s.Want[0]
	if want := strings.Split(w.Outcome, "|"); w.Outcome == "ok" && reason != "" || w.Outcome != "ok" && !slices.Contains(want, reason) {
		return fmt.Errorf("got %s%s, want %s", reason, resp, w.Outcome)
	}
	if err := ex.checkTiming(time.Since(start), w.Conds); err != nil {
		return err
	}
	v := &value{json: resp, changed: make(chan struct{})}
	for path, text := range w.Conds {
		if match.IsTimeBound(path) {
			continue
		}
		want, err := ex.resolve(path, text)
		if err != nil {
			return err
		}
		if got, _ := v.field(path); got != want[0] {
			return fmt.Errorf("%s = %q, want %q in response %s", path, got, want[0], resp)
		}
	}
	ex.bind(w.Bind, v)
	return nil
}

// expand substitutes NAMESPACE and variable references in a request body.
func (ex *execution) expand(text string) (string, error) {
	text = strings.ReplaceAll(text, "NAMESPACE", ex.env.Namespace)
	var failure error
	text = scenario.Variables.ReplaceAllStringFunc(text, func(name string) string {
		values, err := ex.resolve("", name)
		if err != nil {
			failure = err
			return name
		}
		return values[0]
	})
	return text, failure
}

// post makes a Connect JSON call. If the server returns an error, reason is its Holdfast error
// reason, or its upper-case Connect code if it has no details.
func post(ctx context.Context, client *http.Client, url, body string, timeout time.Duration) (resp, reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewBufferString(body))
	if err != nil {
		return "", "", err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return "", "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode == http.StatusOK {
		return string(data), "", err
	}
	reason, err = errorReason(data)
	return string(data), reason, err
}

func errorReason(body []byte) (string, error) {
	var connectErr struct {
		Code    string
		Details []struct{ Type, Value string }
	}
	if err := json.Unmarshal(body, &connectErr); err != nil {
		return "", fmt.Errorf("response is not a Connect error: %s", body)
	}
	for _, d := range connectErr.Details {
		if d.Type != "holdfast.v1.Error" {
			continue
		}
		raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(d.Value, "="))
		if err != nil {
			return "", err
		}
		e := &v1.Error{}
		if err := proto.Unmarshal(raw, e); err != nil {
			return "", err
		}
		return strings.TrimPrefix(e.GetReason().String(), "ERROR_REASON_"), nil
	}
	return strings.ToUpper(connectErr.Code), nil
}

// jsonField returns the value at a path such as grant.deadlines.sessionMs or blockers.0.name.
func jsonField(text, path string) (string, error) {
	var node any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&node); err != nil {
		return "", err
	}
	for name := range strings.SplitSeq(path, ".") {
		array, _ := node.([]any)
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(array) {
			node = array[i]
			continue
		}
		object, ok := node.(map[string]any)
		if !ok {
			return "", fmt.Errorf("response %s has no field %s", text, path)
		}
		if node, ok = object[name]; !ok {
			return "", nil // protobuf JSON omits default values
		}
	}
	return fmt.Sprint(node), nil
}
