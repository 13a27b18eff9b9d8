package holdfast

import (
	"fmt"
	"sync"

	"github.com/holdfast-dev/holdfast/proto/codec"
)

// encoding writes and reads the messages of all calls. One that cannot be written is a mistake of the caller, and
// no fault of the service: another attempt would do no better.
//
// A batch is no message while it is on its way, nor is its answer: the memory for them is used again and again, by
// few at a time.
type encoding struct{ codec.Proto }

// answer is the answer to a batch.
type answer struct{ *codec.Answer }

var answers = sync.Pool{New: func() any { return new(codec.Answer) }}

func (e encoding) MarshalAppend(dst []byte, message any) ([]byte, error) {
	if b, ok := message.(*batch); ok {
		f := frames.Get().(*frame)
		defer frames.Put(f)
		message = f.fill(b)
	}
	written, err := e.Proto.MarshalAppend(dst, message)
	if err != nil {
		return nil, &Error{Reason: ReasonInvalidArgument, unsent: true,
			Message: fmt.Sprintf("an argument cannot be sent: %v", err)}
	}
	return written, nil
}

func (e encoding) Unmarshal(data []byte, message any) error {
	if a, ok := message.(*answer); ok {
		a.Answer = answers.Get().(*codec.Answer)
		return a.Answer.Unmarshal(data)
	}
	return e.Proto.Unmarshal(data, message)
}

// notUTF8 refuses a text before it gets into a batch, with the words of the service.
func notUTF8(reason Reason, field string) error {
	err := &Error{Reason: reason, Field: field, Message: field + ": not valid UTF-8"}
	if reason == ReasonInvalidName {
		err.Hint = "use holdfast.EscapeSegment to put an arbitrary string in a lock name"
	}
	return err
}
