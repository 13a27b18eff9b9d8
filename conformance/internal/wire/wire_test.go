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

func TestFramesComeBackAsTheyWere(t *testing.T) {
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
		t.Errorf("at the end: %v", err)
	}
}

func TestWhatIsNoFrameIsTold(t *testing.T) {
	if err := Read(strings.NewReader("Starting driver..."), &pb.Command{}); err == nil || !strings.Contains(err.Error(), `"Star"`) {
		t.Errorf("a log line: %v", err)
	}
	if err := Read(strings.NewReader("\x00\x00\x00\x05abc"), &pb.Command{}); err == nil || !strings.Contains(err.Error(), "too early") {
		t.Errorf("half a frame: %v", err)
	}
}
