package wire

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func TestFrameRoundTrip(t *testing.T) {
	var b bytes.Buffer
	sent := []*pb.Command{{Id: 1, Line: "x"}, {}, {Id: 3, Action: &pb.Command_Hello{Hello: &pb.Hello{}}}}
	for _, c := range sent {
		if err := Write(&b, c); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range sent {
		got := &pb.Command{}
		if err := Read(&b, got); err != nil || !proto.Equal(got, want) {
			t.Errorf("got %v, want %v: %v", got, want, err)
		}
	}
	if err := Read(&b, &pb.Command{}); !errors.Is(err, io.EOF) {
		t.Errorf("Read() at end of stream = %v, want io.EOF", err)
	}
}

func TestReadRejectsInvalidFrames(t *testing.T) {
	if err := Read(strings.NewReader("Starting driver..."), &pb.Command{}); err == nil || !strings.Contains(err.Error(), `"Star"`) {
		t.Errorf("got %v, want an error that quotes the log text", err)
	}
	if err := Read(strings.NewReader("\x00\x00\x00\x05abc"), &pb.Command{}); err == nil || !strings.Contains(err.Error(), "truncated") {
		t.Errorf("got %v, want a truncation error", err)
	}
}
