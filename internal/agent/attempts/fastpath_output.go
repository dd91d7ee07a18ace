package attempts

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// The history of a loop, which shows users what its rounds have printed, needs the output of each
// call exactly once. So the worker keeps a record, the call output, for each call that has printed
// something. Usually these records travel in the worker's answer to the superstep. If the leader
// has ended the run without that answer, they travel with the task that reports the run.

const (
	// maxCallOutputBytes limits the call outputs of one member in one superstep. A loop history
	// keeps no more output than that.
	maxCallOutputBytes = 2 << 20
	// maxReportedCallOutputBytes limits the call outputs in a report, which must fit into an entry
	// of the log.
	maxReportedCallOutputBytes = 512 << 10
	// maxHistoryValueBytes is one byte more than a loop history keeps of a value, so the history
	// can tell that the value is cut off.
	maxHistoryValueBytes = 101
)

// callOutputs has the encoded outcomes of the calls of one member in one superstep.
type callOutputs struct {
	list  [][]byte
	bytes int
	isCut bool // older ones are missing
}

func hasText(o *api.Outcome) bool {
	return len(o.GetStdout())+len(o.GetStderr())+len(o.GetNotice())+len(o.GetDiscarded()) > 0
}

// add records the outcome of a call, which can be nil, if it has text for the loop history. With
// the flag withValue, it also records the beginning of the call's value.
func (c *callOutputs) add(o *api.Outcome, withValue bool) {
	withValue = withValue && len(o.GetValue())+len(o.GetValueShown()) > 0
	if !withValue && !hasText(o) {
		return
	}
	output := &api.Outcome{Stdout: o.Stdout, StdoutCut: o.StdoutCut, Stderr: o.Stderr, StderrCut: o.StderrCut, Notice: o.Notice, Discarded: o.Discarded}
	if withValue {
		output.Value = o.Value[:min(len(o.Value), maxHistoryValueBytes)]
		output.ValueShown = o.ValueShown[:min(len(o.ValueShown), maxHistoryValueBytes)]
	}
	encoded := encodeCallOutput(output)
	c.list = append(c.list, encoded)
	c.bytes += len(encoded)
	c.trimTo(maxCallOutputBytes)
}

// trimTo drops the oldest call outputs beyond a size, but never the newest.
func (c *callOutputs) trimTo(bytes int) {
	for c.bytes > bytes && len(c.list) > 1 {
		c.bytes -= len(c.list[0])
		c.list[0] = nil
		c.list = c.list[1:]
		c.isCut = true
	}
}

// all returns the call outputs. If older ones were dropped, it begins with a notice of that gap.
func (c *callOutputs) all() [][]byte {
	if !c.isCut {
		return c.list
	}
	gap := &api.Outcome{Stderr: []byte("farm: the output of earlier messages in this round is missing\n")}
	return append([][]byte{encodeCallOutput(gap)}, c.list...)
}

func encodeCallOutput(o *api.Outcome) []byte {
	encoded, _ := proto.Marshal(o) // its strings come from reports, so they are valid
	return encoded
}
