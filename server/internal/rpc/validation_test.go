package rpc

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// HF-10.6: every malformed request to every method gets an error that names the field and its
// limit, and never reaches the node.
func TestInvalidRequestsAreRejected(t *testing.T) {
	t.Parallel()
	all := apiMethods()
	for method := range validationCases {
		if all[method] == nil {
			t.Errorf("validationCases has an entry for unknown method %s", method)
		}
	}
	for method, descriptor := range all {
		cases, ok := validationCases[method]
		if !ok {
			t.Errorf("validationCases has no entry for %s", method)
			continue
		}
		runInBubble(t, method, func(t *testing.T) {
			url, client := startValidationServer(t)
			c := rawClient{url, client, method, descriptor}
			for _, bad := range cases.bad {
				c.expect(t, bad, c.sendJSON(t, bad.body))
				c.expect(t, bad, c.sendProto(t, bad.body))
			}
			c.checkGenericCases(t, cases.valid)
		})
	}
}

// rawClient sends arbitrary bytes to one method.
type rawClient struct {
	url        string
	client     *http.Client
	method     string
	descriptor protoreflect.MethodDescriptor
}

func (c rawClient) expect(t *testing.T, want badRequest, got *v1.Error) {
	t.Helper()
	reason := strings.TrimPrefix(got.GetReason().String(), "ERROR_REASON_")
	if reason != want.reason || got.GetField() != want.field || got.GetLimit() != want.limit {
		t.Errorf("%.200s:\n got  %s %s (%s): %s\n want %s %s (%s)", want.body,
			reason, got.GetField(), got.GetLimit(), got.GetMessage(), want.reason, want.field, want.limit)
	}
	if !strings.Contains(got.GetMessage(), want.field) || len(got.GetMessage()) > 500 {
		t.Errorf("%.200s: message %q must name the field and have at most 500 bytes", want.body, got.GetMessage())
	}
}

func (c rawClient) sendJSON(t *testing.T, body string) *v1.Error {
	return c.send(t, "json", []byte(body))
}

// sendProto converts a JSON body to binary protobuf and sends it.
func (c rawClient) sendProto(t *testing.T, body string) *v1.Error {
	t.Helper()
	message := dynamicpb.NewMessage(c.descriptor.Input())
	if err := protojson.Unmarshal([]byte(body), message); err != nil {
		t.Fatalf("%.200s: %v", body, err)
	}
	data, err := proto.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	return c.send(t, "proto", data)
}

// send posts a body with the Connect protocol and returns the error in the response.
func (c rawClient) send(t *testing.T, encoding string, body []byte) *v1.Error {
	t.Helper()
	url := c.url + "/holdfast.v1." + c.method
	contentType := "application/" + encoding
	if c.descriptor.IsStreamingServer() {
		contentType = "application/connect+" + encoding
		body = append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(body))), body...)
	}
	resp, err := c.client.Post(url, contentType, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if c.descriptor.IsStreamingServer() {
		if resp.StatusCode != http.StatusOK || len(respBody) < 5 || respBody[0]&2 == 0 {
			t.Fatalf("%s: %d %q", c.method, resp.StatusCode, respBody)
		}
		return parseConnectError(t, respBody[5:])
	}
	if resp.StatusCode != http.StatusBadRequest {
		t.Errorf("%s: got status %d, want 400", c.method, resp.StatusCode)
	}
	return parseConnectError(t, respBody)
}

// parseConnectError decodes the JSON of a unary error or an end-of-stream message.
func parseConnectError(t *testing.T, data []byte) *v1.Error {
	t.Helper()
	type errorJSON struct {
		Code    string
		Details []struct{ Type, Value string }
	}
	var parsed struct {
		errorJSON
		Error *errorJSON
	}
	if err := json.Unmarshal(data, &parsed); err != nil {
		t.Fatalf("%q: %v", data, err)
	}
	got := parsed.errorJSON
	if parsed.Error != nil {
		got = *parsed.Error
	}
	if got.Code != "invalid_argument" || len(got.Details) != 1 {
		t.Errorf("not an invalid_argument with a detail: %q", data)
		return nil
	}
	value, err := base64.RawStdEncoding.DecodeString(got.Details[0].Value)
	if err != nil {
		t.Fatal(err)
	}
	detail := &v1.Error{}
	if err := proto.Unmarshal(value, detail); err != nil {
		t.Fatal(err)
	}
	return detail
}

// checkGenericCases tests the errors that apply to every method: malformed bodies, and invalid
// values in each field of the valid requests.
func (c rawClient) checkGenericCases(t *testing.T, valid []string) {
	t.Helper()
	fields := []badRequest{
		{`{"nosuch":1}`, invalidArgument, "nosuch", ""},
		{`{"constructor":{"prototype":{}}}`, invalidArgument, "constructor", ""},
		{`{`, invalidArgument, "body", ""},
		{`[]`, invalidArgument, "body", ""},
		{`null`, invalidArgument, "body", ""},
		{`"` + filler(100_000) + `"`, invalidArgument, "body", ""},
		{strings.Repeat(`{"a":`, 5_000) + `1` + strings.Repeat(`}`, 5_000), invalidArgument, "a", ""},
	}
	if !c.descriptor.IsStreamingServer() {
		fields = append(fields, badRequest{``, invalidArgument, "body", "send a JSON object, such as {}"})
	}
	for _, bad := range fields {
		c.expect(t, bad, c.sendJSON(t, bad.body))
	}
	for i := range c.descriptor.Input().Fields().Len() {
		c.checkInvalidJSONValues(t, c.descriptor.Input().Fields().Get(i))
	}
	garbage := badRequest{"garbage", invalidArgument, "body", ""}
	c.expect(t, garbage, c.send(t, "proto", []byte{0xff, 0xff, 0xff}))
	for _, body := range valid {
		base := dynamicpb.NewMessage(c.descriptor.Input())
		if err := protojson.Unmarshal([]byte(body), base); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		c.checkInvalidFields(t, base, base.ProtoReflect(), "")
	}
}

// checkInvalidJSONValues sends values that protojson rejects. The error must name the field and
// must not expose protojson's own message.
func (c rawClient) checkInvalidJSONValues(t *testing.T, field protoreflect.FieldDescriptor) {
	t.Helper()
	for _, value := range []string{
		"-1e99", "1e99", "1.5", `"` + strings.Repeat("9", 40) + `"`, `"` + strings.Repeat("9", 40) + `s"`,
		"{}", "[]", "[[]]", "[null]", "true", `"\udc00"`, "\"\xff\"", "null,%[1]q:null",
	} {
		body := fmt.Sprintf("{%[1]q:"+value+"}", field.JSONName())
		request := dynamicpb.NewMessage(c.descriptor.Input())
		if protojson.Unmarshal([]byte(body), request) == nil {
			continue
		}
		got := c.sendJSON(t, body)
		fieldPath, _, _ := strings.Cut(got.GetField(), "[")
		if fieldPath != string(field.Name()) || strings.Contains(got.GetMessage(), "proto:") {
			t.Errorf("%s: got %s: %s", body, got.GetField(), got.GetMessage())
		}
	}
}

// checkInvalidFields sets each field of message, which is at path within root, to invalid values.
func (c rawClient) checkInvalidFields(t *testing.T, root proto.Message, message protoreflect.Message, path string) {
	t.Helper()
	message.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		fieldPath := strings.TrimPrefix(path+"."+string(field.Name()), ".")
		switch {
		case field.IsList() && field.Message() != nil:
			for i := range value.List().Len() {
				c.checkInvalidFields(t, root, value.List().Get(i).Message(), fmt.Sprintf("%s[%d]", fieldPath, i))
			}
		case field.Message() != nil && field.Message().FullName() != "google.protobuf.Duration":
			c.checkInvalidFields(t, root, value.Message(), fieldPath)
		}
		return true
	})
	for i := range message.Descriptor().Fields().Len() {
		field := message.Descriptor().Fields().Get(i)
		fieldPath := strings.TrimPrefix(path+"."+string(field.Name()), ".")
		if field.ContainingOneof() != nil && !field.HasOptionalKeyword() {
			continue
		}
		before, wasSet := message.Get(field), message.Has(field)
		for _, value := range invalidValues(field) {
			message.Set(field, value)
			c.expectInvalidField(t, root, fieldPath)
		}
		message.Clear(field)
		if wasSet {
			message.Set(field, before)
		}
		if field.Kind() == protoreflect.StringKind {
			c.checkInvalidUTF8(t, root, message, field)
		}
	}
}

// invalidValues returns values that are invalid for every field of this kind.
func invalidValues(field protoreflect.FieldDescriptor) []protoreflect.Value {
	switch {
	case field.IsList():
		return nil
	case field.Name() == "traceparent", field.Name() == "tracestate": // Invalid values are ignored (HF-22.1).
		return nil
	case field.Kind() == protoreflect.StringKind:
		return []protoreflect.Value{protoreflect.ValueOfString(filler(100_000))}
	case field.Kind() == protoreflect.EnumKind:
		return []protoreflect.Value{protoreflect.ValueOfEnum(77), protoreflect.ValueOfEnum(-1)}
	case field.Message() != nil && field.Message().FullName() == "google.protobuf.Duration":
		var values []protoreflect.Value
		for _, d := range [][2]int64{{-1, 0}, {0, -1}, {1 << 62, 0}, {-1 << 63, 0}, {1, -1}, {0, 1 << 30}, {-1, 1}} {
			duration := dynamicpb.NewMessage(field.Message())
			fields := field.Message().Fields()
			duration.Set(fields.ByName("seconds"), protoreflect.ValueOfInt64(d[0]))
			duration.Set(fields.ByName("nanos"), protoreflect.ValueOfInt32(int32(d[1])))
			values = append(values, protoreflect.ValueOfMessage(duration))
		}
		return values
	}
	return nil
}

// expectInvalidField sends message and checks that the error names field.
func (c rawClient) expectInvalidField(t *testing.T, message proto.Message, field string) {
	t.Helper()
	data, err := proto.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	got := c.send(t, "proto", data)
	if connect.CodeOf(apierror.ToConnect(got)) != connect.CodeInvalidArgument || got.GetField() != field {
		t.Errorf("invalid value in %s: got %v %s: %s", field, got.GetReason(), got.GetField(), got.GetMessage())
	}
}

// checkInvalidUTF8 sends invalid UTF-8 in a string field. It writes the field as unknown bytes,
// because proto.Marshal would reject the string.
func (c rawClient) checkInvalidUTF8(t *testing.T, root proto.Message, message protoreflect.Message, field protoreflect.FieldDescriptor) {
	t.Helper()
	unknown := protowire.AppendTag(nil, field.Number(), protowire.BytesType)
	message.SetUnknown(protowire.AppendBytes(unknown, []byte("\xff")))
	defer message.SetUnknown(nil)
	data, err := proto.Marshal(root)
	if err != nil {
		t.Fatal(err)
	}
	c.expect(t, badRequest{"not UTF-8 in " + string(field.FullName()), invalidArgument, "body", ""}, c.send(t, "proto", data))
}
