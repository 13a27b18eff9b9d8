// Command skeleton is a template for the conformance driver of a new SDK. It implements framing,
// command dispatch and Hello, and returns UNSUPPORTED for every other command. Port it to your
// language and fill in execute. See conformance/PROTOCOL.md.
package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"sync"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

func main() {
	out := &writer{}
	threads := map[string]chan func(){} // one queue per logical thread, which Command.line names
	var wg sync.WaitGroup
	err := readCommands(bufio.NewReader(os.Stdin), func(c *pb.Command) {
		task := func() {
			r := execute(c)
			r.Command = c.GetId()
			out.write(&pb.Report{Report: &pb.Report_Result{Result: r}})
		}
		if c.GetLine() == "" {
			wg.Go(task)
			return
		}
		queue := threads[c.GetLine()]
		if queue == nil {
			queue = make(chan func(), 64)
			threads[c.GetLine()] = queue
			wg.Go(func() {
				for task := range queue {
					task()
				}
			})
		}
		queue <- task
	})
	for _, queue := range threads {
		close(queue)
	}
	// Close all SDK clients here, so that blocked calls return and locks are released.
	wg.Wait()
	if err != nil {
		os.Exit(1)
	}
}

// execute runs one command and may be called concurrently. Store clients under Open.client and
// handles under Acquire.handle. For each handle, forward the SDK's notifications as LOST, AT_RISK
// and ENDED events.
func execute(c *pb.Command) *pb.Result {
	switch c.GetAction().(type) {
	case *pb.Command_Hello:
		// Flavors lists the API styles that the SDK offers, such as sync and async.
		return &pb.Result{Driver: &pb.Driver{Sdk: "skeleton", Version: "0", Flavors: []string{"sync"}}}
	case *pb.Command_Open: // create a client with the options that are set
	case *pb.Command_Close: // close the client
	case *pb.Command_Acquire: // acquire, try or campaign; subscribe to the handle
	case *pb.Command_Release: // release or resign, honoring deadline_ms
	case *pb.Command_Renew: // renew the lease
	case *pb.Command_Convert: // convert or drop a claim
	case *pb.Command_Check: // report the state of the handle
	case *pb.Command_Cancel: // cancel a blocked command
	case *pb.Command_Look: // perform a read and return rows
	case *pb.Command_Watch: // send each stream item as a ROW event
	case *pb.Command_Run: // call the SDK's run helper
	case *pb.Command_Proceed: // resume a paused Run command
	case *pb.Command_Fence: // call the SDK's fencing helper
	case *pb.Command_Extra: // perform a language-specific action
	}
	return &pb.Result{Reason: "UNSUPPORTED"}
}

// writer serializes reports to stdout so that frames do not interleave.
type writer struct{ mu sync.Mutex }

func (w *writer) write(r *pb.Report) {
	w.mu.Lock()
	defer w.mu.Unlock()
	frame, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 4), r)
	if err == nil {
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		_, err = os.Stdout.Write(frame)
	}
	if err != nil {
		os.Exit(1) // the runner has exited
	}
}

// readCommands calls handle for each command until EOF.
func readCommands(in io.Reader, handle func(*pb.Command)) error {
	for {
		var header [4]byte
		if _, err := io.ReadFull(in, header[:]); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		body := make([]byte, binary.BigEndian.Uint32(header[:]))
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		c := &pb.Command{}
		if err := proto.Unmarshal(body, c); err != nil {
			return err
		}
		handle(c)
	}
}
