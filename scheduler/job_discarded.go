package scheduler

import (
	"math"

	"farm/internal/base/wire"
)

// A task that keeps no files reports how many it has created. Its job adds them up when the task ends with results. Each
// input gets its result only once, so retries and repeated attempts count nothing twice.

// DiscardedFiles counts created files that the farm has not kept.
type DiscardedFiles struct {
	Count uint64
	More  bool // there are files whose number is unknown, such as those on a worker of an earlier release
}

// discardedVersion is the mark before the rest of the record of a job with discarded files.
const discardedVersion = 38

// append encodes the files after a mark. It appends nothing if there are none.
func (d DiscardedFiles) append(b []byte, mark byte) []byte {
	if d == (DiscardedFiles{}) {
		return b
	}
	return wire.AppendBool(wire.AppendUint(append(b, mark), d.Count), d.More)
}

func readDiscarded(r *wire.Reader) DiscardedFiles { return DiscardedFiles{r.Uint(), r.Bool()} }

// countDiscarded adds the files of a task that ends with results to its job.
func (l *jobTable) countDiscarded(t *TaskRecord, d DiscardedFiles, level uint64) {
	if d == (DiscardedFiles{}) || level < AccountedFiles {
		return
	}
	if f := t.Options.fingerprint(); f != nil {
		own := *f
		own.Discarded = d
		t.Options.Fingerprint = &own
	}
	if j := l.open[t.Job]; j != nil {
		j.Discarded.Count += min(d.Count, math.MaxInt64-j.Discarded.Count)
		j.Discarded.More = j.Discarded.More || d.More
		l.touch(j)
	}
}
