package loops

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The receivers of a step are the same program as its parts. So a message within the group gets the
// arguments of the step, and its files are kept if those of the parts are. Both are fields of the
// body, an api.Work. No message stores a copy: the leader puts the lent fields before the body of
// each assignment. A decoder merges two encodings that follow each other, so the message's own
// fields prevail.
//
// A loop lends the fields of its task, and its history takes the files. A plain step has no task,
// and its parts can expire before its messages. So it records their fields as its loan. Its
// messages hold their files themselves, and records list them for the client:
//
//	gf/<serial of the step><receiver> <order>    the ID of a message that has kept or discarded files

// loan has the fields that a plain step lends to its messages.
type loan struct {
	work   []byte // from lentWork
	varies bool   // the parts differ, so each message gets the fields of its receiver's part
}

// Numbers of the lent fields of an api.Work.
const (
	FieldArgs            = 4
	fieldKeepFiles       = 502
	fieldKeepFailedFiles = 800
	fieldLeftovers       = 2461 // 0 or 1 for a program
)

// recordLoan follows the submission of a part, before the step counts it.
func (l *Store) recordLoan(x *Step, part *record.Submit, level uint64) {
	if level < since.LentToMessages || x.IsLoop() || x.Loan.varies {
		return
	}
	switch work := lentWork(part.Body); {
	case bytes.Equal(work, x.Loan.work):
		return
	case x.expected == len(x.Group): // the step has no other part
		x.Loan.work = work
	default:
		x.Loan.varies = true
	}
	l.Define(x)
}

// Follow replaces the lent fields by those of the task with which a client resumes the step.
func (l *loan) Follow(task *record.Submit, level uint64) {
	if level >= since.LentToMessages {
		l.work = lentWork(task.Body)
	}
}

// lentTo returns WorkingCopy.Lent for a task of the step in its group.
func (x *Step) lentTo(t *record.Task, tasks active.Tasks, level uint64) []byte {
	switch {
	case t.IsPart():
		return nil
	case x.IsLoop() && level < since.LentToMessages: // the loop history would not take the files
		arguments, _ := lentFields(x.Task.Body)
		return arguments
	case x.IsLoop():
		return lentWork(x.Task.Body)
	case !x.Loan.varies:
		return x.Loan.work
	}
	if part := tasks.Find(x.PartID(0, x.Positions[t.Namespace])); part.IsPart() {
		return lentWork(part.ReadBody())
	}
	return x.Loan.work
}

func lentWork(body []byte) []byte {
	arguments, files := lentFields(body)
	return append(arguments, files...)
}

// lentFields returns the arguments in a body and the request to keep files, each as an encoded
// api.Work. Equal arguments give equal bytes. fieldLeftovers only states the default for created
// files and is no request to keep them, so it counts among the arguments.
func lentFields(body []byte) (arguments, files []byte) {
	// The arguments are a protobuf map, whose entries can come in any order. A protobuf tag is the
	// number of its field, shifted by three bits, and its wire type.
	var entries [][]byte
	isValid := record.ReadFields(body, func(field uint64, content []byte, isSet bool) {
		switch {
		case field == FieldArgs:
			entries = append(entries, content)
		case isSet && field == fieldLeftovers:
			arguments = wire.AppendUint(wire.AppendUint(nil, field<<3|record.VarintField), 1)
		case isSet && (field == fieldKeepFiles || field == fieldKeepFailedFiles):
			files = wire.AppendUint(wire.AppendUint(files, field<<3|record.VarintField), 1)
		}
	})
	if !isValid { // the part fails
		return nil, nil
	}
	slices.SortStableFunc(entries, bytes.Compare)
	for _, entry := range entries {
		arguments = wire.AppendBytes(wire.AppendUint(arguments, FieldArgs<<3|record.BytesField), entry)
	}
	return arguments, files
}

// LendOptions gives a message of a loop the timeout, the retries and the resources of the parts,
// unless it has its own.
func (x *Step) LendOptions(t *record.Task, level uint64) {
	if t.Namespace == "" {
		return
	}
	x.LendRetries(t, level)
	t.Timeout = cmp.Or(t.Timeout, x.Task.Timeout)
	t.Options.Requires = cmp.Or(t.Options.Requires, x.Task.Options.Requires)
	t.Options.Needs = x.WithLevel(t.Options.Needs)
}

// LendRetries gives a task without retries those of its step. It also gets their backoff, unless it
// has its own, because otherwise a short outage would use up all retries at once.
func (x *Step) LendRetries(t *record.Task, level uint64) {
	if level < since.LentRetries || t.Retries > 0 || x.Task.Retries == 0 {
		return
	}
	t.BorrowRetries(x.Task.Retries, level)
	if from := x.Task.Options; t.Options.BackoffMax == 0 {
		t.Options.Backoff, t.Options.BackoffMax = from.Backoff, from.BackoffMax
	}
}

// WithLevel returns the needs together with the feature level that a worker must support for the
// tasks of a loop.
func (x *Step) WithLevel(needs []string) []string {
	if x.StoreInterval.every != 0 || x.StoreInterval.IsOpen() {
		return kinds.WithLevel(needs, since.StoredIntervals)
	}
	return kinds.WithLevel(needs, since.RecordedSteps)
}
