package worker

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/leaderstream"
	"farm/namespace"
)

// Limits of the outcome that clients receive while they wait for the task, in bytes. The
// outcome that is stored with the task has the lower limits maxOutcomeBytes and
// Limits.OutputBytes, and a large result is stored in chunks.
const (
	maxValueJSON    = namespace.DefaultMaxResult // a value, or the result of one input
	maxWaiterOutput = 16 << 20                   // standard output, and the same for standard error
	maxShownBytes   = 64 << 10                   // the shortened form of a value that is omitted
)

// fitOutcome shortens the outcome of a report to the limits for stored tasks. Output ends
// with a whole line. A result that is too large moves into chunks, to which the report
// refers.
//
// fitOutcome returns the chunks that the cluster must have before the report. They can also
// contain the complete output for clients that wait for the task. The cluster keeps those
// chunks only for some minutes, because no stored data refers to them.
func (e *cellExecutor) fitOutcome(r *api.Complete) (chunks []chunk.Chunk, err error) {
	o, limit := r.Outcome, e.cfg.Limits.OutputBytes
	if o.ValueMissing == "" && len(o.ValueShown) > 0 {
		fitShown(o, limit)
	}
	if len(o.Stdout) <= limit && len(o.Stderr) <= limit && storedSize(o) <= maxOutcomeBytes {
		return nil, nil
	}
	complete := &api.Outcome{Stdout: o.Stdout, Stderr: o.Stderr, StdoutCut: o.StdoutCut, StderrCut: o.StderrCut}
	shortened := shorten(&o.Stdout, &o.StdoutCut, limit)
	shortened = shorten(&o.Stderr, &o.StderrCut, limit) || shortened
	switch large := storedSize(o) > maxOutcomeBytes; {
	case large && len(o.Value)+len(o.Results) > 0 && e.storesLargeResults():
		result := &api.Outcome{Value: o.Value, Results: o.Results, Encoded: o.Encoded, ResultType: o.ResultType, Missing: o.Missing}
		if r.LargeResult, chunks, err = transfer.CutOutcome(result); err != nil {
			return nil, err
		}
		o.Value, o.Results, o.Encoded, o.ResultType, o.Missing = nil, nil, nil, "", nil
	case large && len(o.Value) > 0:
		o.ValueMissing = fmt.Sprintf("it has %d bytes of JSON, too many to store with a task; farm get prints a variable of any size", len(o.Value))
		complete.Value, shortened = o.Value, true
		o.Value, o.ValueShown = nil, clip(o.Value, maxShownBytes)
	}
	if shortened && e.cfg.Parts != nil {
		var rest []chunk.Chunk
		o.Whole, rest, err = transfer.CutOutcome(complete)
		chunks = append(chunks, rest...)
	}
	return chunks, err
}

// fitShown shortens the form for people that accompanies a complete value. It removes that form if the
// value would not fit otherwise. outputLimit is the size to which each output is cut.
func fitShown(o *api.Outcome, outputLimit int) {
	if len(o.ValueShown) > maxShownBytes {
		o.ValueShown = append(clip(o.ValueShown, maxShownBytes-len("…")), "…"...)
	}
	if storedSize(o)-max(len(o.Stdout)-outputLimit, 0)-max(len(o.Stderr)-outputLimit, 0) > maxOutcomeBytes {
		o.ValueShown = nil
	}
}

// storedSize estimates the size of an outcome in a message, including the errors of inputs.
func storedSize(o *api.Outcome) int {
	n := leaderstream.OutcomeSize(o)
	for _, f := range o.Failed {
		n += proto.Size(f)
	}
	return n
}

// storesLargeResults reports whether the cluster stores large results.
func (e *cellExecutor) storesLargeResults() bool {
	return e.cfg.Parts != nil && e.cfg.LargeResults != nil && e.cfg.LargeResults()
}

// shorten cuts output after the last line that fits. It reports whether it removed
// something.
func shorten(b *[]byte, cut *bool, limit int) bool {
	if len(*b) <= limit {
		return false
	}
	*cut = true
	if end := bytes.LastIndexByte((*b)[:limit], '\n'); end >= 0 {
		*b = (*b)[:end+1]
	} else {
		*b = clip(*b, limit)
	}
	return true
}

// clip returns the first characters of a text, at most limit bytes.
func clip(b []byte, limit int) []byte {
	if len(b) <= limit {
		return b
	}
	for limit > 0 && !utf8.RuneStart(b[limit]) {
		limit--
	}
	return b[:limit]
}
