package scheduler

import (
	"bytes"

	"farm/internal/base/wire"
)

// MaxEarlierBytes is the size of all outcomes that a task keeps of its earlier attempts. It
// removes the oldest ones first.
const MaxEarlierBytes = 256 << 10

// EarlierAttempt is an earlier attempt of a task and its outcome.
type EarlierAttempt struct {
	Attempt uint32
	Outcome []byte
	Usage   AttemptUsage
}

// keepOutcome stores the outcome of the current attempt before the next one.
func (t *TaskRecord) keepOutcome(outcome []byte, level uint64) {
	if level < KeptOutcomes || len(outcome) == 0 || len(outcome) > MaxEarlierBytes {
		return
	}
	size := len(outcome)
	for i := len(t.Earlier) - 1; i >= 0; i-- {
		size += len(t.Earlier[i].Outcome)
		if size > MaxEarlierBytes {
			t.Earlier = t.Earlier[i+1:]
			break
		}
	}
	t.Earlier = append(t.Earlier[:len(t.Earlier):len(t.Earlier)], EarlierAttempt{t.Attempt, bytes.Clone(outcome), t.Usage})
}

func appendEarlier(b []byte, list []EarlierAttempt, used bool) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, e := range list {
		b = wire.AppendBytes(wire.AppendUint(b, uint64(e.Attempt)), e.Outcome)
		if used {
			b = e.Usage.append(b)
		}
	}
	return b
}

func readEarlier(r *wire.Reader, used bool) (list []EarlierAttempt) {
	for range r.Count() {
		e := EarlierAttempt{Attempt: uint32(r.Uint()), Outcome: r.Bytes()}
		if used {
			e.Usage = readUsage(r)
		}
		list = append(list, e)
	}
	return list
}
