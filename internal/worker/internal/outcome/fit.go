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
	maxFailedBytes  = 240 << 10 // errors of a job's inputs
	MaxWaiterOutput = 16 << 20  // standard output that a waiting client receives, and the same for standard error
	// maxLoggedResults applies to the results of a block. A node writes an outcome twice, to its log and
	// to its state, but a chunk only once.
	maxLoggedResults = 32 << 10
	maxShownBytes    = 64 << 10 // the shortened form of a value that is omitted
)

// Limits describes how much of an outcome a worker's farm can store.
type Limits struct {
	OutputBytes int  // of standard output that is kept with a task, and the same of standard error
	Chunks      bool // the worker can upload chunks
	IsBlock     bool // the inputs came as a block, so the results can be one too
}

// KeptOutput returns the bytes of each stream that the worker must collect.
func (l Limits) KeptOutput() int {
	if l.Chunks {
		return max(l.OutputBytes, MaxWaiterOutput)
	}
	return l.OutputBytes
}

// Seal sets the ending of a report from failure, which is nil after a success, and the number of
// inputs that are done. It then calls Fit, and returns its chunks. If Fit fails, the report loses
// its outcome and its effects, and becomes a permanent failure.
func (l Limits) Seal(report *api.Complete, assign *api.Assign, failure *Failure) []chunk.Chunk {
	report.Done = DoneInputs(assign, report.Outcome, failure)
	SetEnding(report, failure)
	chunks, err := l.Fit(report)
	if err != nil {
		report.Put, report.Delete, report.Submits, report.Files = nil, nil, nil, nil
		report.Done = 0
		report.Outcome = &api.Outcome{}
		SetEnding(report, &Failure{Kind: Internal, Message: "the result cannot be stored: " + err.Error(), Permanent: true})
	}
	return chunks
}

// Fit shortens the outcome of a report to the limits for stored tasks. Output is cut
// after a whole line if possible. A result that is too large moves into chunks, to which the report
// refers.
//
// Fit returns the chunks that the cluster must have before the report. They can also
// contain the complete output for clients that wait for the task. The cluster keeps those
// chunks only for some minutes, because no stored data refers to them.
func (l Limits) Fit(report *api.Complete) (chunks []chunk.Chunk, err error) {
	out, limit := report.Outcome, l.OutputBytes
	// ValueShown is a form of the value for people. Beside a complete value, it is dispensable.
	if out.ValueMissing == "" && len(out.ValueShown) > 0 {
		fitShown(out, limit)
	}
	size := storedSize(out)
	packs := l.IsBlock && l.Chunks && size > maxLoggedResults && size <= transfer.MaxPackedBytes
	if len(out.Stdout) <= limit && len(out.Stderr) <= limit && size <= MaxBytes && !packs {
		return nil, nil
	}
	fullOutput := &api.Outcome{Stdout: out.Stdout, Stderr: out.Stderr, StdoutCut: out.StdoutCut, StderrCut: out.StderrCut}
	shortened := shorten(&out.Stdout, &out.StdoutCut, limit)
	shortened = shorten(&out.Stderr, &out.StderrCut, limit) || shortened
	if !l.Chunks && storedSize(out) > MaxBytes {
		out.Exact = nil // clients in Go can use the JSON instead
	}
	isTooLarge := packs || storedSize(out) > MaxBytes
	hasResult := len(out.Value)+len(out.Results)+len(out.Encoded)+len(out.Exact) > 0
	switch {
	case isTooLarge && hasResult && l.Chunks:
		result := &api.Outcome{Value: out.Value, Results: out.Results, Encoded: out.Encoded, Exact: out.Exact, ResultType: out.ResultType, Missing: out.Missing}
		cut := transfer.CutOutcome
		if packs {
			cut = transfer.PackOutcome
		}
		if report.LargeResult, chunks, err = cut(result); err != nil {
			return nil, err
		}
		out.Value, out.Results, out.Encoded, out.Exact, out.ResultType, out.Missing = nil, nil, nil, nil, "", nil
	case isTooLarge && len(out.Value) > 0: // the worker cannot upload chunks
		out.ValueMissing = fmt.Sprintf("it has %d bytes of JSON, too many to store with a task; farm get prints a variable of any size", len(out.Value))
		out.ValueShown = clip(out.Value, maxShownBytes)
		out.Value = nil
	}
	if shortened && l.Chunks {
		var outputChunks []chunk.Chunk
		out.Whole, outputChunks, err = transfer.CutOutcome(fullOutput)
		chunks = append(chunks, outputChunks...)
	}
	return chunks, err
}

// fitShown shortens the form for people that accompanies a complete value. It removes that form if
// the value would not fit otherwise, unless Exact, the value's encoding for clients in Go, is large
// too. outputLimit is the size to which each output is cut.
func fitShown(o *api.Outcome, outputLimit int) {
	if len(o.ValueShown) > maxShownBytes {
		o.ValueShown = append(clip(o.ValueShown, maxShownBytes-len("…")), "…"...)
	}
	needsChunksAnyway := len(o.Exact) > 0 && len(o.Exact[0]) > maxShownBytes
	outputToCut := max(len(o.Stdout)-outputLimit, 0) + max(len(o.Stderr)-outputLimit, 0)
	if !needsChunksAnyway && storedSize(o)-outputToCut > MaxBytes {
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

// shorten cuts output after the last line that fits. If it removes something, it sets
// *isCut and reports true.
func shorten(output *[]byte, isCut *bool, limit int) bool {
	if len(*output) <= limit {
		return false
	}
	*isCut = true
	if end := bytes.LastIndexByte((*output)[:limit], '\n'); end >= 0 {
		*output = (*output)[:end+1]
	} else {
		*output = clip(*output, limit)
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
