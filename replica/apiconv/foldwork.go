package apiconv

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A fold task combines the results of one batch of inputs into a namespace. The functions of this
// file complete the encoded api.Work of a fold task before the leader sends it to a worker. They
// append fields in the wire format of protobuf, so that they need not decode large messages.

// Numbers of the fields JobSpec.fold_args, Work.args and Work.first.
const (
	foldArgsField  = 700
	workArgsField  = 4
	workFirstField = 5
)

// WithFirstResult sets Work.first in the encoded work of a fold task to the position of the first
// input with a result. The worker names that input if the fold fails. The outcome is that of the
// batch.
func WithFirstResult(work []byte, batchTask *record.Task, outcome *api.Outcome) []byte {
	// Skip the failed inputs at the start of the batch. They are sorted by their indexes.
	index := uint32(0)
	for _, f := range outcome.Failed {
		if f.GetIndex() == index {
			index++
		}
	}
	work = protowire.AppendTag(slices.Clip(work), workFirstField, protowire.VarintType)
	return protowire.AppendVarint(work, batchTask.InputSpan().First+uint64(index))
}

// FoldWork returns the encoded Work of a fold task, with the arguments of its job. It copies them
// from the job's body, because decoding that would also copy the code and the files for each task.
func FoldWork(s *scheduler.State, task *record.Task) (work []byte) {
	job := s.Job(task.Job)
	if job == nil {
		return task.ReadBody()
	}
	work = slices.Clip(task.ReadBody())
	for rest := job.Body; len(rest) > 0; {
		field, _, size := protowire.ConsumeField(rest)
		if size < 0 { // the body is malformed
			return task.ReadBody()
		}
		if field == foldArgsField {
			// Both fields have the same type, so only the tag changes.
			work = protowire.AppendTag(work, workArgsField, protowire.BytesType)
			work = append(work, rest[protowire.SizeTag(field):size]...)
		}
		rest = rest[size:]
	}
	return work
}
