package scheduler

import "farm/internal/base/wire"

// Pace is the recent speed of a job. It counts only the time in which an attempt of the job ran, so a wait
// for workers does not lower it. The zero value means that the speed is not known.
type Pace struct {
	Inputs uint64 // that have ended within Time
	Time   int64  // nanoseconds
	until  int64  // log time up to which Time has been counted
}

// pacedVersion is the mark before the rest of the record of a job with a Pace.
const pacedVersion = 39

// A Pace forgets half of its past when it has exceeded all of these. One wave of long tasks thus counts as a whole.
const (
	paceTime     = 300 * second
	paceInputs   = 64
	paceAttempts = 8 // times the duration of the last attempt
)

// add counts a task that has just ended.
func (p *Pace) add(t *TaskRecord) {
	if t.State == Cancelled || t.Attempt == 0 || t.FoldOf != "" {
		return
	}
	if p.Time > paceTime && p.Inputs > paceInputs && p.Time/paceAttempts > t.Finished-t.Started {
		p.Time, p.Inputs = p.Time/2, p.Inputs/2
	}
	p.Time += max(t.Finished-max(t.Started, p.until), 0)
	p.until = t.Finished
	if t.Parent == "" { // tasks from other tasks have no inputs of the job
		p.Inputs += max(t.inputsDone, 1)
	}
}

func (p *Pace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(b, p.Inputs), p.Time), p.until)
}

func readPace(r *wire.Reader) Pace { return Pace{r.Uint(), r.Int(), r.Int()} }
