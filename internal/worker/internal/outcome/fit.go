package outcome

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// Limits of a report, in bytes. They must not exceed the scheduler's limits, because the errors of
// this package are clearer.
const (
	MaxBytes = 480 << 10 // all parts of an outcome that are stored with the task; a larger result is stored in chunks
	// maxResults applies to the results of a job's inputs if the worker cannot upload
	// chunks, and MaxLargeResults if it can. Both are below the scheduler's limits for the
	// whole message.
	maxResults      = 400 << 10
	MaxLargeResults = 240 << 20
	maxFailed       = 240 << 10 // errors of a job's inputs
	MaxWaiterOutput = 16 << 20  // standard output that a waiting client receives, and the same for standard error
	maxShownBytes   = 64 << 10  // the shortened form of a value that is omitted
)

// Limits describes how much of an outcome a worker's farm can store.
type Limits struct {
	OutputBytes int  // of standard output that is kept with a task, and the same of standard error
	Chunks      bool // the worker can upload chunks
}

// KeptOutput returns the bytes of each stream that the worker must collect.
func (l Limits) KeptOutput() int {
	if l.Chunks {
		return max(l.OutputBytes, MaxWaiterOutput)
	}
	return l.OutputBytes
}

// Seal sets the ending of a report from f, which is nil after a success, and the number of inputs
// that are done. It then calls Fit, and returns its chunks.
func (l Limits) Seal(r *api.Complete, in *api.Assign, f *Failure) []chunk.Chunk {
	r.Done = DoneInputs(in, r.Outcome, f)
	SetEnding(r, f)
	chunks, err := l.Fit(r)
	if err != nil {
		r.Put, r.Delete, r.Submits, r.Files, r.Done, r.Outcome = nil, nil, nil, nil, 0, &api.Outcome{}
		SetEnding(r, &Failure{Kind: Internal, Message: "the result cannot be stored: " + err.Error(), Permanent: true})
	}
	return chunks
}

// Fit shortens the outcome of a report to the limits for stored tasks. Output ends
// with a whole line. A result that is too large moves into chunks, to which the report
// refers.
//
// Fit returns the chunks that the cluster must have before the report. They can also
// contain the complete output for clients that wait for the task. The cluster keeps those
// chunks only for some minutes, because no stored data refers to them.
func (l Limits) Fit(r *api.Complete) (chunks []chunk.Chunk, err error) {
	o, limit := r.Outcome, l.OutputBytes
	// The value is complete, and has a form for people too.
	if o.ValueMissing == "" && len(o.ValueShown) > 0 {
		fitShown(o, limit)
	}
	if len(o.Stdout) <= limit && len(o.Stderr) <= limit && storedSize(o) <= MaxBytes {
		return nil, nil
	}
	complete := &api.Outcome{Stdout: o.Stdout, Stderr: o.Stderr, StdoutCut: o.StdoutCut, StderrCut: o.StderrCut}
	shortened := shorten(&o.Stdout, &o.StdoutCut, limit)
	shortened = shorten(&o.Stderr, &o.StderrCut, limit) || shortened
	if !l.Chunks && storedSize(o) > MaxBytes {
		o.Exact = nil
	}
	switch large := storedSize(o) > MaxBytes; {
	case large && len(o.Value)+len(o.Results)+len(o.Encoded)+len(o.Exact) > 0 && l.Chunks:
		result := &api.Outcome{Value: o.Value, Results: o.Results, Encoded: o.Encoded, Exact: o.Exact, ResultType: o.ResultType, Missing: o.Missing}
		if r.LargeResult, chunks, err = transfer.CutOutcome(result); err != nil {
			return nil, err
		}
		o.Value, o.Results, o.Encoded, o.Exact, o.ResultType, o.Missing = nil, nil, nil, nil, "", nil
	case large && len(o.Value) > 0: // the worker cannot upload chunks
		o.ValueMissing = fmt.Sprintf("it has %d bytes of JSON, too many to store with a task; farm get prints a variable of any size", len(o.Value))
		o.Value, o.ValueShown = nil, clip(o.Value, maxShownBytes)
	}
	if shortened && l.Chunks {
		var rest []chunk.Chunk
		o.Whole, rest, err = transfer.CutOutcome(complete)
		chunks = append(chunks, rest...)
	}
	return chunks, err
}

// fitShown shortens the form for people that accompanies a complete value. It removes that form if
// the value would not fit otherwise. outputLimit is the size to which each output is cut.
func fitShown(o *api.Outcome, outputLimit int) {
	if len(o.ValueShown) > maxShownBytes {
		o.ValueShown = append(clip(o.ValueShown, maxShownBytes-len("…")), "…"...)
	}
	needsChunksAnyway := len(o.Exact) > 0 && len(o.Exact[0]) > maxShownBytes
	if !needsChunksAnyway && storedSize(o)-max(len(o.Stdout)-outputLimit, 0)-max(len(o.Stderr)-outputLimit, 0) > MaxBytes {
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
