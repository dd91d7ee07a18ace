package console

import (
	"context"
	"fmt"
	"strings"

	"farm/internal/base/text/present"
	"farm/tasks"
)

// Output prints the output of a task as it arrives. The live output can have gaps, and the farm
// keeps only the beginning of a long output, and for a failed task its end. So Finish compares what
// was shown with what was kept, prints the rest, and tells the user about missing bytes.
type Output struct {
	streams            *Streams
	out, err           *LineWriter
	attempt            int    // the number of the current attempt; 0 before the first output
	shownOut, shownErr []byte // the printed bytes of the current attempt
	progressShown      bool   // whether a progress line is visible

	dedup      *dedupWriter // drops the output that a later attempt repeats; can be nil
	incomplete bool         // a part of the standard output was not printed
}

// NewOutput returns the output of one task.
func NewOutput(streams *Streams) *Output {
	return &Output{streams: streams, out: &LineWriter{W: streams.Out}, err: &LineWriter{W: streams.Err}}
}

// Follow prints the output of a task as it arrives, and returns the finished task.
func (o *Output) Follow(ctx context.Context, client *tasks.Client, id string) (*tasks.Info, error) {
	for event, err := range client.Watch(ctx, id) {
		switch {
		case err != nil:
			return nil, err
		case event.Output != nil:
			o.Add(event.Output)
		case event.Progress != nil:
			o.showProgress(event.Progress)
		case event.Task != nil:
			o.Finish(event.Task)
			return event.Task, nil
		}
	}
	return nil, fmt.Errorf("%w: the connection ended before task %s; \"farm task wait\" waits for it", tasks.ErrUnavailable, id)
}

// showProgress shows the progress of a task on a terminal. The next output replaces this line.
func (o *Output) showProgress(p *tasks.Progress) {
	if !o.streams.CanReplaceLine() || p.Attempt < o.attempt {
		return
	}
	fmt.Fprintf(o.streams.Err, "%s%s", EraseLine, present.Visible(ProgressText(p)))
	o.progressShown = true
}

func (o *Output) eraseProgress() {
	if o.progressShown {
		fmt.Fprint(o.streams.Err, EraseLine)
		o.progressShown = false
	}
}

// Add prints a piece of output.
func (o *Output) Add(piece *tasks.Output) {
	o.eraseProgress()
	if piece.Attempt < o.attempt {
		return // output of an attempt that has been replaced
	}
	if piece.Attempt > o.attempt {
		if o.attempt > 0 {
			if o.dedup == nil { // otherwise the new attempt may continue the line
				o.out.EndLine()
			}
			o.err.EndLine()
			o.streams.Message("attempt %d", piece.Attempt)
		}
		o.beginAttempt(piece.Attempt)
	}
	shown, w := &o.shownOut, o.out
	if piece.Stderr {
		shown, w = &o.shownErr, o.err
	}
	*shown = append(*shown, piece.Data...)
	fmt.Fprintf(w, "%s", piece.Data)
}

func (o *Output) beginAttempt(number int) {
	o.attempt = number
	o.shownOut, o.shownErr = nil, nil
	if o.dedup != nil {
		o.dedup.restart()
	}
}

// Finish prints the output of a finished task that has not arrived yet.
func (o *Output) Finish(task *tasks.Info) {
	o.eraseProgress()
	if task.Attempt != o.attempt {
		o.beginAttempt(task.Attempt)
	}
	o.printRest(o.out, task.Stdout, string(o.shownOut))
	o.printRest(o.err, task.Stderr, string(o.shownErr))
	missingOut := missingOutput(task.StdoutCut, task.StdoutBytes, len(task.Stdout), len(o.shownOut))
	missingErr := missingOutput(task.StderrCut, task.StderrBytes, len(task.Stderr), len(o.shownErr))
	o.incomplete = o.incomplete || missingOut > 0
	missing := o.printEnd(o.out, task.StdoutEnd, missingOut)
	missing += o.printEnd(o.err, task.StderrEnd, missingErr)
	// A file or pipe gets an added line break only if further text follows.
	hasValue := task.Value != nil || task.Missing != "" // Missing is why a value has no JSON
	if o.streams.OutTerm || hasValue {
		o.out.EndLine()
	}
	if o.streams.ErrTerm || missing > 0 || task.State != tasks.Succeeded {
		o.err.EndLine()
	}
	if missing > 0 {
		count := fmt.Sprint(missing)
		if (task.StdoutCut && task.StdoutBytes == 0) || (task.StderrCut && task.StderrBytes == 0) {
			count = "some"
		}
		o.streams.Message("%s bytes of the output are missing, because the task printed more than farm keeps", count)
	}
	if warning := SlowWarning(task); warning != "" {
		o.EndLines()
		o.streams.Message("%s", warning)
	}
}

// ShowWarnings prints only the warnings in the log of a finished task. They can say that its value
// lacks something.
func (o *Output) ShowWarnings(task *tasks.Info) {
	for line := range strings.Lines(task.Stderr + "\n" + task.StderrEnd) {
		if strings.HasPrefix(line, "warning: ") {
			fmt.Fprintln(o.err, present.Visible(strings.TrimSpace(line)))
		}
	}
}

// SlowWarning returns the warning of a task that was slow because it had to load or encode a large
// variable, or "". Only one task of a namespace gets that warning.
func SlowWarning(task *tasks.Info) string {
	if len(task.Slow) == 0 {
		return ""
	}
	return present.Visible(task.Notice)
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
		o.streams.Message("%d bytes of the output are missing here, because the task printed more than farm keeps", gap)
	}
	alreadyShown := max(int64(len(end))-missing, 0)
	fmt.Fprint(w, end[alreadyShown:])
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
	case !strings.HasPrefix(shown, kept): // otherwise everything was shown, and farm kept only the beginning
		o.incomplete = o.incomplete || w == o.out
		o.EndLines()
		o.streams.Message("some output was lost during a reconnect; \"farm logs\" prints all of it")
	}
}

// EndLines ends the last line of both streams.
func (o *Output) EndLines() {
	o.out.EndLine()
	o.err.EndLine()
}
