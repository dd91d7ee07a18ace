package scheduler

import (
	"bytes"
	"encoding/binary"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// The receivers of a step are the same program as its parts. So a message within the group gets the
// arguments of the step, and its files are kept if those of the parts are. Both are fields of the body,
// an api.Work. No message stores a copy: the leader puts the lent fields before the body of each
// assignment. A decoder merges two encodings that follow each other, so the message's own fields prevail.
//
// A loop lends the fields of its task, and its journal takes the files. A plain step has no task, and
// its parts can expire before its messages. So it records their fields as its loan. Its messages hold
// their files themselves, and records list them for the client:
//
//	gf/<serial of the step><receiver> <order>    the ID of a message that has kept or discarded files

// Numbers of the lent fields of an api.Work.
const (
	fieldArgs            = 4
	fieldKeepFiles       = 502
	fieldKeepFailedFiles = 800
	fieldLeftovers       = 2461 // 0 or 1 for a program
)

// lentFields returns the arguments in a body and the request to keep files, each as an encoded api.Work.
// Equal arguments give equal bytes. The default for files is no request, so it comes with the arguments.
func lentFields(body []byte) (arguments, files []byte) {
	var entries [][]byte
	isValid := readFields(body, func(field uint64, content []byte, isSet bool) {
		switch {
		case field == fieldArgs:
			entries = append(entries, content)
		case isSet && field == fieldLeftovers:
			arguments = wire.AppendUint(wire.AppendUint(nil, field<<3|varintField), 1)
		case isSet && (field == fieldKeepFiles || field == fieldKeepFailedFiles):
			files = wire.AppendUint(wire.AppendUint(files, field<<3|varintField), 1)
		}
	})
	if !isValid { // the part fails
		return nil, nil
	}
	slices.SortStableFunc(entries, bytes.Compare)
	for _, entry := range entries {
		arguments = wire.AppendBytes(wire.AppendUint(arguments, fieldArgs<<3|bytesField), entry)
	}
	return arguments, files
}

func lentWork(body []byte) []byte {
	arguments, files := lentFields(body)
	return append(arguments, files...)
}

// loan has the fields that a plain step lends to its messages.
type loan struct {
	work   []byte // from lentWork
	varies bool   // the parts differ, so each message gets the fields of its receiver's part
}

func (l *loan) append(b []byte) []byte {
	if len(l.work) == 0 && !l.varies {
		return b
	}
	return wire.AppendBool(wire.AppendBytes(b, l.work), l.varies)
}

func readLoan(r *wire.Reader) loan {
	if len(r.Rest()) == 0 {
		return loan{}
	}
	return loan{work: bytes.Clone(r.Bytes()), varies: r.Bool()}
}

// follow takes the fields of a resumption.
func (l *loan) follow(task *Submit, level uint64) {
	if level >= lentToMessages {
		l.work = lentWork(task.Body)
	}
}

// recordLoan follows the submission of a part, before the step counts it.
func (l *stepStore) recordLoan(x *stepRecord, part *Submit, level uint64) {
	if level < lentToMessages || x.isLoop() || x.loan.varies {
		return
	}
	switch work := lentWork(part.Body); {
	case bytes.Equal(work, x.loan.work):
		return
	case x.expected == len(x.group): // the step has no other part
		x.loan.work = work
	default:
		x.loan.varies = true
	}
	l.define(x)
}

// lentTo returns Draft.Lent for a task of the step in its group.
func (x *stepRecord) lentTo(t *TaskRecord, tasks taskTable, level uint64) []byte {
	switch {
	case t.isPart():
		return nil
	case x.isLoop() && level < lentToMessages: // the journal would not take the files
		arguments, _ := lentFields(x.task.Body)
		return arguments
	case x.isLoop():
		return lentWork(x.task.Body)
	case !x.loan.varies:
		return x.loan.work
	}
	if part := tasks.find(x.partID(0, x.positions[t.Namespace])); part.isPart() {
		return lentWork(part.ReadBody())
	}
	return x.loan.work
}

// mayLoseLetterFiles reports whether a loop keeps files, and could use a worker whose release discards
// the files of the messages in a sprint.
func (x *stepRecord) mayLoseLetterFiles(workers []*Worker, level uint64) bool {
	if _, files := lentFields(x.task.Body); level < lentToMessages || files == nil {
		return false
	}
	return slices.ContainsFunc(workers, func(w *Worker) bool {
		return w.Node == "" && !slices.Contains(w.Has, kinds.LevelCapability(lentToMessages)) && x.couldUse(w)
	})
}

// markCreatedFiles decides whether a record lists a message within the group of a plain step, which has just succeeded.
func (t *TaskRecord) markCreatedFiles(level uint64) {
	if level >= lentToMessages {
		t.link().createdFiles = t.OutputFiles() != nil || len(readOutcome(t.Outcome).discarded) > 0
	}
}

func filesOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gf/"), serial))
}

func filesOfReceiver(serial uint64, namespace string) string {
	return filesOfStep(serial) + namespace + " "
}

func (t *TaskRecord) createdFilesKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(filesOfReceiver(t.link().serial, t.Namespace)), t.Order))
}
