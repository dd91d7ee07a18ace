package console

import (
	"bytes"
	"errors"
	"io"
)

// The standard output of a program often goes into a file, which must then have exactly the output
// of the successful attempt. This file drops what a retry repeats, and reports a file that is not
// exact.

var (
	errOutputCut      = errors.New("the task has succeeded, but its standard output is incomplete; let a program write long output into a file, and fetch that with --out-dir")
	errOutputRepeated = errors.New(`the task has succeeded, but the standard output also has what an earlier attempt printed; "farm logs" prints only the last attempt`)
)

// NewProgramOutput returns the output of a program. In a file or pipe, it omits what a later
// attempt repeats.
func NewProgramOutput(streams *Streams) *Output {
	o := NewOutput(streams)
	if !streams.OutTerm {
		o.dedup = &dedupWriter{w: streams.Out}
		o.out.W = o.dedup
	}
	return o
}

// Err returns an error if a file or pipe has not received exactly the standard output of the
// finished task.
func (o *Output) Err() error {
	switch {
	case o.streams.OutTerm:
		return nil
	case o.incomplete:
		return errOutputCut
	case o.dedup != nil && !o.dedup.isExact():
		return errOutputRepeated
	}
	return nil
}

// dedupWriter passes on the output of several attempts of a task, so that a file gets it only once.
// As long as an attempt repeats the earlier output, it passes on nothing. If the attempt differs,
// dedupWriter passes its output on from the beginning, and records that the file is not exact.
type dedupWriter struct {
	w        io.Writer
	written  []byte // the output passed on since the attempts last differed
	position int    // number of bytes from the current attempt
	differed bool
}

// restart begins the next attempt.
func (d *dedupWriter) restart() { d.position = 0 }

func (d *dedupWriter) Write(p []byte) (int, error) {
	earlier := d.written[d.position:] // what an earlier attempt has printed from here on
	repeated := min(len(p), len(earlier))
	firstNew := len(d.written)
	if !bytes.Equal(p[:repeated], earlier[:repeated]) {
		// The attempt differs, so write it again from its beginning.
		d.differed = true
		d.written = d.written[:d.position]
		firstNew, repeated = 0, 0
	}
	d.written = append(d.written, p[repeated:]...)
	d.position += len(p)
	if _, err := d.w.Write(d.written[firstNew:]); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isExact reports whether the written bytes are those of the current attempt.
func (d *dedupWriter) isExact() bool { return !d.differed && d.position == len(d.written) }
