package console

import (
	"context"
	"fmt"
	"strings"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// Output prints the output of a task as it arrives. At the end it prints the rest, so that
// each byte appears once.
type Output struct {
	io            *Streams
	out, err      *LineWriter
	attempt       int
	shown         [2][]byte // printed bytes of the current attempt: standard output, standard error
	progressShown bool      // whether a progress line is visible

	once       *onceWriter // drops the output that a later attempt repeats; can be nil
	incomplete bool        // a part of the standard output was not printed
}

// NewOutput returns the output of one task.
func NewOutput(streams *Streams) *Output {
	return &Output{io: streams, out: &LineWriter{W: streams.Out}, err: &LineWriter{W: streams.Err}}
}

// Follow prints the output of a task as it arrives, and returns the finished task.
func (o *Output) Follow(ctx context.Context, client *tasks.Client, id string) (*tasks.Info, error) {
	for e, err := range client.Watch(ctx, id) {
		switch {
		case err != nil:
			return nil, err
		case e.Output != nil:
			o.Add(e.Output)
		case e.Progress != nil:
			o.progress(e.Progress)
		case e.Task != nil:
			o.Finish(e.Task)
			return e.Task, nil
		}
	}
	return nil, fmt.Errorf("%w: the connection ended before task %s; \"farm task wait\" waits for it", tasks.ErrUnavailable, id)
}

// progress shows the progress of a task on a terminal. The next output replaces this line.
func (o *Output) progress(p *tasks.Progress) {
	if !o.io.CanReplaceLine() || p.Attempt < o.attempt {
		return
	}
	fmt.Fprintf(o.io.Err, "%s%s", EraseLine, present.Visible(ProgressText(p)))
	o.progressShown = true
}

func (o *Output) clear() {
	if o.progressShown {
		fmt.Fprint(o.io.Err, EraseLine)
		o.progressShown = false
	}
}

// Add prints a piece of output.
func (o *Output) Add(p *tasks.Output) {
	o.clear()
	if p.Attempt < o.attempt {
		return // output of an attempt that has been replaced
	}
	if p.Attempt > o.attempt {
		if o.attempt > 0 {
			if o.once == nil {
				o.out.EndLine()
			}
			o.err.EndLine()
			o.io.Message("attempt %d", p.Attempt)
		}
		o.beginAttempt(p.Attempt)
	}
	i, w := 0, o.out
	if p.Stderr {
		i, w = 1, o.err
	}
	o.shown[i] = append(o.shown[i], p.Data...)
	fmt.Fprintf(w, "%s", p.Data)
}

func (o *Output) beginAttempt(number int) {
	o.attempt, o.shown = number, [2][]byte{}
	if o.once != nil {
		o.once.restart()
	}
}

// Finish prints the output of a finished task that has not arrived yet.
func (o *Output) Finish(t *tasks.Info) {
	o.clear()
	if t.Attempt != o.attempt {
		o.beginAttempt(t.Attempt)
	}
	o.printRest(o.out, t.Stdout, string(o.shown[0]))
	o.printRest(o.err, t.Stderr, string(o.shown[1]))
	missing := missingOutput(t.StdoutCut, t.StdoutBytes, len(t.Stdout), len(o.shown[0]))
	o.incomplete = o.incomplete || missing > 0
	missing = o.printEnd(o.out, t.StdoutEnd, missing)
	missing += o.printEnd(o.err, t.StderrEnd, missingOutput(t.StderrCut, t.StderrBytes, len(t.Stderr), len(o.shown[1])))
	if o.io.OutTerm || t.Value != nil || t.Missing != "" {
		o.out.EndLine() // the next text begins on a new line
	}
	if o.io.ErrTerm || missing > 0 || t.State != tasks.Succeeded {
		o.err.EndLine()
	}
	if missing > 0 {
		o.io.Message("%d bytes of the output are missing, because the task printed more than farm keeps", missing)
	}
	if warning := SlowWarning(t); warning != "" {
		o.EndLines()
		o.io.Message("%s", warning)
	}
}

// ShowWarnings prints only the warnings in the log of a finished task. They can say that its value
// lacks something.
func (o *Output) ShowWarnings(t *tasks.Info) {
	for line := range strings.Lines(t.Stderr + "\n" + t.StderrEnd) {
		if strings.HasPrefix(line, "warning: ") {
			fmt.Fprintln(o.err, present.Visible(strings.TrimSpace(line)))
		}
	}
}

// SlowWarning returns the warning of a task that was slow because it had to load or encode a large
// variable, or "". Only one task of a namespace gets that warning.
func SlowWarning(t *tasks.Info) string {
	if len(t.Slow) == 0 {
		return ""
	}
	return present.Visible(t.Notice)
}

// printEnd prints the last bytes of a stream that was cut, which the farm keeps for a failed task.
// missing is the number of bytes that were not shown. printEnd reports any gap before the end, and
// returns the number of missing bytes that the caller must still report.
func (o *Output) printEnd(w *LineWriter, end string, missing int64) int64 {
	if end == "" {
		return missing
	}
	if gap := missing - int64(len(end)); gap > 0 {
		o.EndLines()
		o.io.Message("%d bytes of the output are missing here, because the task printed more than farm keeps", gap)
	}
	fmt.Fprint(w, end[max(int64(len(end))-missing, 0):])
	return 0
}

// missingOutput returns how many bytes of a stream were neither shown nor kept. If the
// number is unknown, it returns 1.
func missingOutput(cut bool, wrote int64, kept, shown int) int64 {
	if !cut {
		return 0
	}
	if wrote == 0 { // a task that an early release has stored lacks the number
		return 1
	}
	return max(wrote-int64(max(kept, shown)), 0)
}

// printRest prints the kept output that follows the shown output. If the beginning was not
// shown, it names the command that prints everything.
func (o *Output) printRest(w *LineWriter, kept, shown string) {
	switch {
	case strings.HasPrefix(kept, shown):
		fmt.Fprint(w, kept[len(shown):])
	case strings.HasPrefix(shown, kept): // everything was shown, and farm kept only the beginning
	default:
		o.incomplete = o.incomplete || w == o.out
		o.EndLines()
		o.io.Message("some output was lost during a reconnect; \"farm logs\" prints all of it")
	}
}

// EndLines ends the last line of both streams.
func (o *Output) EndLines() {
	o.out.EndLine()
	o.err.EndLine()
}
