package leases

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/scheduler"
)

// loopArgs lends the arguments of a loop that has or has had --store-every to the messages in its group.
// A process of a program serves only tasks with equal arguments. Without them, each message would need
// a second process, and the one with the draft would have to encode its fields in each round.
type loopArgs struct {
	part    []byte // body of the last loop
	encoded []byte // an api.Work with only its arguments
}

// lend returns the work of a task, given the part of its loop or nil. A decoder merges two encodings
// that follow each other, so the task's own arguments prevail.
func (l *loopArgs) lend(part *scheduler.Submit, work []byte) []byte {
	if part == nil || bytes.Equal(part.Body, work) {
		return work
	}
	if !bytes.Equal(part.Body, l.part) {
		var w api.Work
		l.part, l.encoded = part.Body, nil
		if proto.Unmarshal(part.Body, &w) == nil { // otherwise the parts fail
			l.encoded, _ = proto.Marshal(&api.Work{Args: w.Args}) // it has just been decoded
		}
	}
	if len(l.encoded) == 0 {
		return work
	}
	return slices.Concat(l.encoded, work)
}
