package scheduler

import (
	"cmp"

	"farm/internal/base/wire"
)

// A retry can give the inputs of a job more time, also those whose cancelled task runs again as it is. The job records the
// limits that its retries have changed, because its first tasks still have the old ones.

// changedLimitsVersion is the mark before the rest of the record of a job with ChangedLimits.
const changedLimitsVersion = 63

// ChangedLimits has the newest values that retries have given to the inputs of a job. A field is 0 if none has changed it.
type ChangedLimits struct {
	Timeout int64
	CPUs    uint32
	Memory  int64
}

func (l ChangedLimits) append(b []byte) []byte {
	if l == (ChangedLimits{}) {
		return b
	}
	b = wire.AppendInt(append(b, changedLimitsVersion), l.Timeout)
	return wire.AppendInt(wire.AppendUint(b, uint64(l.CPUs)), l.Memory)
}

func readChangedLimits(r *wire.Reader) ChangedLimits {
	return ChangedLimits{r.Int(), uint32(r.Uint()), r.Int()}
}

// applyLimits gives a task that runs for a retry of the job the timeout of the command, and records the command's limits.
func (j *Job) applyLimits(c *Replace, t *TaskRecord, level uint64) {
	t.Timeout = cmp.Or(c.Timeout, t.Timeout)
	if level >= RaisedLimits && t.FoldOf == "" {
		l := j.Changed
		j.Changed = ChangedLimits{cmp.Or(c.Timeout, l.Timeout), cmp.Or(c.CPUs, l.CPUs), cmp.Or(c.Memory, l.Memory)}
	}
}
