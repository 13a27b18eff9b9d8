// Command skeleton is where a driver for another SDK begins: frames, commands and answers are there,
// and every call of the SDK is missing. It says hello and answers UNSUPPORTED to all else.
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
	lines := map[string]chan func(){} // one goroutine for each line of work
	var all sync.WaitGroup
	err := read(bufio.NewReader(os.Stdin), func(c *pb.Command) {
		do := func() {
			r := answer(c)
			r.Command = c.GetId()
			out.write(&pb.Report{Report: &pb.Report_Result{Result: r}})
		}
		if c.GetLine() == "" {
			all.Go(do)
			return
		}
		line := lines[c.GetLine()]
		if line == nil {
			line = make(chan func(), 64)
			lines[c.GetLine()] = line
			all.Go(func() {
				for do := range line {
					do()
				}
			})
		}
		line <- do
	})
	for _, line := range lines {
		close(line)
	}
	// Here: close all clients, so that waits end and locks are given back.
	all.Wait()
	if err != nil {
		os.Exit(1)
	}
}

// answer carries out one command. Keep clients by c.GetOpen().GetClient() and handles by
// GetAcquire().GetHandle(); for each handle, push LOST, AT_RISK and ENDED from the SDK's own signals.
func answer(c *pb.Command) *pb.Result {
	switch c.GetAction().(type) {
	case *pb.Command_Hello:
		return &pb.Result{Driver: &pb.Driver{Sdk: "skeleton", Version: "0", Flavors: []string{"sync"}}}
	case *pb.Command_Open: // make a client with what is given
	case *pb.Command_Close: // close it
	case *pb.Command_Acquire: // acquire, try or campaign; keep the handle and follow its signals
	case *pb.Command_Release: // release or resign, within the caller's patience
	case *pb.Command_Renew: // renew the lease
	case *pb.Command_Convert: // convert, or drop the name
	case *pb.Command_Check: // look at the handle
	case *pb.Command_Cancel: // end the caller's wait
	case *pb.Command_Look: // read, and tell in rows
	case *pb.Command_Watch: // stream, each event an Event with a row
	case *pb.Command_Run: // the SDK's run helper
	case *pb.Command_Proceed: // let it go on
	case *pb.Command_Fence: // the SDK's fence helper
	case *pb.Command_Extra: // what only this language has
	}
	return &pb.Result{Reason: "UNSUPPORTED"}
}

// writer writes reports, each in one piece.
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
		os.Exit(1) // the runner has gone
	}
}

// read reads commands until stdin ends.
func read(in io.Reader, each func(*pb.Command)) error {
	for {
		var head [4]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		body := make([]byte, binary.BigEndian.Uint32(head[:]))
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		c := &pb.Command{}
		if err := proto.Unmarshal(body, c); err != nil {
			return err
		}
		each(c)
	}
}
