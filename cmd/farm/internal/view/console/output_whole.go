package console

import (
	"bytes"
	"errors"
	"io"
)

var (
	errOutputCut      = errors.New("the task has succeeded, but its standard output is incomplete; let a program write long output into a file, and fetch that with --out-dir")
	errOutputRepeated = errors.New(`the task has succeeded, but the standard output also has what an earlier attempt printed; "farm logs" prints only the last attempt`)
)

// NewProgramOutput returns the output of a program. In a file or pipe, it omits what a later
// attempt repeats.
func NewProgramOutput(streams *Streams) *Output {
	o := NewOutput(streams)
	if !streams.OutTerm {
		o.once = &onceWriter{w: streams.Out}
		o.out.W = o.once
	}
	return o
}

// Err returns an error if a file or pipe has not received exactly the standard output of the
// finished task.
func (o *Output) Err() error {
	switch {
	case o.io.OutTerm:
		return nil
	case o.incomplete:
		return errOutputCut
	case o.once != nil && !o.once.isExact():
		return errOutputRepeated
	}
	return nil
}

// onceWriter passes on the output of several attempts of a task, so that a file gets it only once.
// As long as an attempt repeats the earlier output, it passes on nothing. If the attempt differs,
// onceWriter passes its output on from the beginning, and records that the file is not exact.
type onceWriter struct {
	w        io.Writer
	written  []byte // the output passed on since the attempts last differed
	position int    // number of bytes from the current attempt
	differed bool
}

// restart begins the next attempt.
func (o *onceWriter) restart() { o.position = 0 }

func (o *onceWriter) Write(p []byte) (int, error) {
	repeated := min(len(p), len(o.written)-o.position)
	from := len(o.written)
	// The attempt differs, so write it again from its beginning.
	if !bytes.Equal(p[:repeated], o.written[o.position:][:repeated]) {
		o.differed, o.written = true, o.written[:o.position]
		from, repeated = 0, 0
	}
	o.written = append(o.written, p[repeated:]...)
	o.position += len(p)
	if _, err := o.w.Write(o.written[from:]); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isExact reports whether the written bytes are those of the current attempt.
func (o *onceWriter) isExact() bool { return !o.differed && o.position == len(o.written) }
