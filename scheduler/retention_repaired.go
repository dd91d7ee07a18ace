package scheduler

import (
	"encoding/binary"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/source"
)

// A user repairs the file for which a command has failed, and runs the command again as a new job.
// Once that input has succeeded, the old failure is no problem any more. From the level
// repairedInputs on, the success dismisses it, as "farm task remove" would. The old job keeps its
// error, and can still retry it.
//
// Both tasks have the same WorkFingerprint.Input, which leaves out the contents of files. Another
// project can have the same command line and file names, so a failure that nobody has heard needs the
// same whole fingerprint. A record lists each failed task with such a fingerprint:
//
//	gi/<input><order>   its ID

// maxRepaired is the number of failures that one success examines.
const maxRepaired = 64

// inputHash returns WorkFingerprint.Input for the fingerprint of a command and its token.
func (f *WorkFingerprint) inputHash(by string) (input [inputHashBytes]byte) {
	sum := chunk.HashOf(wire.AppendUint(wire.AppendString(f.Sum[:len(f.Sum):len(f.Sum)], by), f.Terms.Repeat))
	copy(input[:], sum[:])
	return input
}

const inputHashBytes = 16

// hasInput reports whether the field Input is set. f can be nil.
func (f *WorkFingerprint) hasInput() bool { return f != nil && f.Input != [inputHashBytes]byte{} }

func (f *WorkFingerprint) failuresOfInput() string { return "gi/" + string(f.Input[:]) }

func (t *TaskRecord) failedInputKey() string {
	return string(binary.BigEndian.AppendUint64([]byte(t.Options.Fingerprint.failuresOfInput()), t.Order))
}

// dismissRepaired dismisses the earlier failures of an input whose task has just ended, if that has succeeded.
func (r *retentionStore) dismissRepaired(t *TaskRecord, level uint64) {
	f := t.Options.fingerprint()
	if t.State != Succeeded || !f.hasInput() || len(r.parked.byQueue) == 0 {
		return
	}
	var ids []string
	r.rec.Scan(f.failuresOfInput(), "", func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:])) // the first byte is the format
		return len(ids) < maxRepaired
	})
	for _, id := range ids {
		failed := r.task(id)
		isEarlier := failed.Job != t.Job && failed.Finished <= t.Submitted
		isSameInput := failed.Hearing() != source.Unheard || failed.Options.Fingerprint.Sum == f.Sum
		if !isEarlier || !isSameInput {
			continue
		}
		r.rec.Delete(failed.failedInputKey())
		if failed.parked() && r.live.jobs.jobKeeps(failed, level) {
			r.setHandling(failed, Dismissed)
		}
	}
}
