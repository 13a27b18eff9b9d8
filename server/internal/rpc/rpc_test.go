package rpc

import (
	"encoding/binary"
	"errors"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// detailOf gives the error of the catalogue that an error carries.
func detailOf(t *testing.T, err error) *v1.Error {
	t.Helper()
	var failed *connect.Error
	if !errors.As(err, &failed) || len(failed.Details()) != 1 {
		t.Fatalf("not an error with one detail: %v", err)
	}
	value, err := failed.Details()[0].Value()
	if err != nil {
		t.Fatal(err)
	}
	detail, ok := value.(*v1.Error)
	if !ok {
		t.Fatalf("detail is a %T", value)
	}
	return detail
}

const connectStreamType = "application/connect+proto"

// framed encodes m as one message of an enveloped protocol.
func framed(m proto.Message) []byte {
	data, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...)
}
