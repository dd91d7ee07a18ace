package scheduler

import "farm/internal/base/wire"

// sending records how a message was sent. From the level orderedMessages on, the messages of steps have
// it, and so do the tasks that may have to follow them (task_latecomer.go). It keeps the facts that are
// gone when the sender's task expires, or when a loop lends the message its own options.
//
// For example, a loop has the group shop0 and shop1. Its part in shop0 sends "pay" to the namespace
// bank, which sends "credit" to a supplier and asks for one licence. The sending of "credit" says:
//
//   - from is "bank". While the loop withholds "credit", a later message from the bank to that supplier
//     waits too.
//   - stays is true. An undo of the loop does not restore the bank, so it must keep "credit".
//   - requires has the licence, so "credit" still asks for it after a resumption with other resources.
type sending struct {
	from     string        // namespace of the sender; empty if there is none
	requires *Requirements // as the sender has stated them, without those of a loop or a resumption
	stays    bool          // an undo of the step does not take back all changes of the sender
	ofLoop   bool          // a loop decides its order
	inWave   bool          // with ofLoop: it has not been in a line yet
	place    uint64        // among the latecomers, on the scale of counters.Order; 0 if it is none
}

var noSending sending // never changed

// sending returns noSending for a task without that option.
func (t *TaskRecord) sending() *sending {
	if t.Options == nil || t.Options.sending == nil {
		return &noSending
	}
	return t.Options.sending
}

// knowsSender is false for a message of an earlier level, also if it has had a place since.
func (x *sending) knowsSender() bool { return x.from != "" || x.stays }

func (t *TaskRecord) route() route {
	if t.Namespace == "" {
		return route{}
	}
	return route{from: t.sending().from, to: t.Namespace}
}

func (x *sending) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, x.from), x.place)
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, x.stays), x.ofLoop), x.inWave)
	if x.requires != nil {
		b = x.requires.append(b)
	}
	return b
}

func readSending(r *wire.Reader) *sending {
	x := &sending{from: r.String(), place: r.Uint(), stays: r.Bool(), ofLoop: r.Bool(), inWave: r.Bool()}
	if len(r.Rest()) > 0 {
		x.requires = readRequirements(r)
	}
	return x
}

// recordSending marks a message of a step, before a loop lends it any options.
func (t *TaskRecord) recordSending(from string, stays bool, level uint64) {
	if level >= orderedMessages {
		inLoop := t.link().inLoop
		t.Options.sending = &sending{from: from, requires: t.Options.Requires, stays: stays, ofLoop: inLoop, inWave: inLoop}
	}
}

// recordRoute marks a new subtask outside all steps, if it may have to follow a message of its sender.
func (f *latecomers) recordRoute(t, parent *TaskRecord) {
	r := route{from: parent.Namespace, to: t.Namespace}
	hasWithheld := len(f.ofSteps[r])+len(f.ofLoops[r]) > 0
	if hasWithheld && t.link() == nil && !t.startsLate() && !t.Source().Tied() {
		t.options().sending = &sending{from: r.from}
	}
}
