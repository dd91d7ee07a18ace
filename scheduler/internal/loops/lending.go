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

// A step lends some settings of its parts to its messages, because both belong to the same program.
// So a message within the group gets the arguments of the step, and its files are kept if those of
// the parts are. Both are fields of the body, an api.Work. No message stores a copy: the leader
// puts the lent fields before the body of each assignment. A decoder merges two encodings that
// follow each other, so the message's own fields prevail.
//
// A loop lends the fields of its task, and its history takes the files. A plain step has no task,
// and its parts can expire before its messages. So it records their fields as its loan. Its
// messages keep their files themselves, and package record lists these messages for the client (see
// record.FilesOfStep).

// loan has the fields that a plain step lends to its messages.
type loan struct {
	fields []byte // from encodeLoan
	varies bool   // the parts differ, so each message gets the fields of its receiver's part
}

// Protobuf numbers of the lent fields of an api.Work.
const (
	FieldArgs            = 4
	fieldKeepFiles       = 502
	fieldKeepFailedFiles = 800
	fieldLeftovers       = 2461 // 0 or 1 for a program
)

// recordLoan updates the loan of a plain step for a new part, before the step counts that part.
func (s *Store) recordLoan(step *Step, part *record.Submit, level uint64) {
	if level < since.LentToMessages || step.IsLoop() || step.Loan.varies {
		return
	}
	switch fields := encodeLoan(part.Body); {
	case bytes.Equal(fields, step.Loan.fields):
		return
	case step.expectedParts == len(step.Group): // all parts are still expected, so this is the first
		step.Loan.fields = fields
	default:
		step.Loan.varies = true
	}
	s.Define(step)
}

// Follow replaces the lent fields by those of the task with which a client resumes the step.
func (l *loan) Follow(task *record.Submit, level uint64) {
	if level >= since.LentToMessages {
		l.fields = encodeLoan(task.Body)
	}
}

// lentTo returns the encoded fields that a step lends to one of its tasks in the group. The
// assignment carries them as WorkingCopy.Lent.
func (s *Step) lentTo(task *record.Task, tasks active.Tasks, level uint64) []byte {
	switch {
	case task.IsPart():
		return nil
	case s.IsLoop() && level < since.LentToMessages: // the loop history would not take the files
		arguments, _ := lentFields(s.Task.Body)
		return arguments
	case s.IsLoop():
		return encodeLoan(s.Task.Body)
	case !s.Loan.varies:
		return s.Loan.fields
	}
	// The parts differ, so the part of the receiver lends its fields, unless it has expired.
	if part := tasks.Find(s.PartID(noRound, s.Positions[task.Namespace])); part.IsPart() {
		return encodeLoan(part.ReadBody())
	}
	return s.Loan.fields
}

// encodeLoan returns all lent fields of a body as an encoded api.Work.
func encodeLoan(body []byte) []byte {
	arguments, files := lentFields(body)
	return append(arguments, files...)
}

// lentFields returns the arguments in a body and the request to keep files, each as an encoded
// api.Work. Equal arguments give equal bytes. fieldLeftovers only states the default for created
// files and is no request to keep them, so it counts among the arguments.
func lentFields(body []byte) (arguments, files []byte) {
	// The arguments are a protobuf map, whose entries can come in any order.
	var entries [][]byte
	isValid := record.ReadFields(body, func(field uint64, content []byte, isSet bool) {
		switch {
		case field == FieldArgs:
			entries = append(entries, content)
		case isSet && field == fieldLeftovers:
			arguments = appendTrue(nil, field)
		case isSet && (field == fieldKeepFiles || field == fieldKeepFailedFiles):
			files = appendTrue(files, field)
		}
	})
	if !isValid { // the part will fail, so it lends nothing
		return nil, nil
	}
	slices.SortStableFunc(entries, bytes.Compare)
	for _, entry := range entries {
		arguments = appendProtoTag(arguments, FieldArgs, record.BytesField)
		arguments = wire.AppendBytes(arguments, entry)
	}
	return arguments, files
}

// appendProtoTag appends the tag with which a protobuf field begins.
func appendProtoTag(b []byte, field, wireType uint64) []byte {
	return wire.AppendUint(b, field<<3|wireType)
}

// appendTrue appends a protobuf field with the value 1.
func appendTrue(b []byte, field uint64) []byte {
	return wire.AppendUint(appendProtoTag(b, field, record.VarintField), 1)
}

// LendOptions gives a message of a loop the timeout, the retries and the resources of the parts,
// unless it has its own. It also adds the feature level of WithLevel to the needs. A task with a
// private namespace gets nothing.
func (s *Step) LendOptions(task *record.Task, level uint64) {
	if task.Namespace == "" {
		return
	}
	s.LendRetries(task, level)
	task.Timeout = cmp.Or(task.Timeout, s.Task.Timeout)
	task.Options.Requires = cmp.Or(task.Options.Requires, s.Task.Options.Requires)
	task.Options.Needs = s.WithLevel(task.Options.Needs)
}

// LendRetries gives a task without retries those of its step. It also gets their backoff, unless it
// has its own, because otherwise a short outage would use up all retries at once.
func (s *Step) LendRetries(task *record.Task, level uint64) {
	if level < since.LentRetries || task.Retries > 0 || s.Task.Retries == 0 {
		return
	}
	task.BorrowRetries(s.Task.Retries, level)
	if partOptions := s.Task.Options; task.Options.BackoffMax == 0 {
		task.Options.Backoff, task.Options.BackoffMax = partOptions.Backoff, partOptions.BackoffMax
	}
}

// WithLevel returns the needs together with the feature level that a worker must support for the
// tasks of a loop.
func (s *Step) WithLevel(needs []string) []string {
	if s.StoreInterval.isEnabled() || s.StoreInterval.IsOpen() {
		return kinds.WithLevel(needs, since.StoredIntervals)
	}
	return kinds.WithLevel(needs, since.RecordedSteps)
}
