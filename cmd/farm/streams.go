package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"
)

// streams has the inputs and outputs of a command, and the properties of their terminals.
type streams struct {
	in       io.Reader
	out, err io.Writer
	inTerm   bool // in is a terminal
	outTerm  bool // out is a terminal: tables are aligned
	errTerm  bool // err is a terminal: progress is visible
	width    int  // columns of the terminal of out, 0 if unknown
	color    bool
	bar      *progress // the latest progress line; nil if there was none
}

func standardIO() streams {
	outTerm := term.IsTerminal(int(os.Stdout.Fd()))
	width := 0
	if outTerm {
		width, _, _ = term.GetSize(int(os.Stdout.Fd())) // the width remains 0 if it is unknown
	}
	return streams{
		width: width,
		in:    os.Stdin, out: os.Stdout, err: os.Stderr,
		inTerm: term.IsTerminal(int(os.Stdin.Fd())), outTerm: outTerm, errTerm: term.IsTerminal(int(os.Stderr.Fd())),
		color: wantsColor(outTerm),
	}
}

// wantsColor reports whether the output may have colours. See no-color.org.
func wantsColor(terminal bool) bool {
	return terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// errOutput is the cause of a command's context after a failed write to standard output.
var errOutput = errors.New("standard output")

// reportingWriter is a standard output that reports failed writes, so that the command ends when
// nobody can receive its output.
type reportingWriter struct {
	w         io.Writer
	onFailure func(cause error) // can be called several times
}

// reportFailedWrites makes standard output call failed after a failed write. It does not wrap a
// terminal, because the prompt needs the *os.File, and because a process receives a signal
// when its terminal closes.
func (s *streams) reportFailedWrites(failed func(cause error)) {
	if !s.outTerm {
		s.out = &reportingWriter{w: s.out, onFailure: failed}
	}
}

func (o *reportingWriter) Write(b []byte) (int, error) {
	n, err := o.w.Write(b)
	if err != nil {
		var path *os.PathError
		if errors.As(err, &path) {
			err = path.Err
		}
		err = fmt.Errorf("%w: %w", errOutput, err)
		o.onFailure(err)
	}
	return n, err
}

// message writes a message to standard error.
func (s *streams) message(format string, args ...any) {
	defer s.bar.hide()()
	fmt.Fprintf(s.err, "farm: %s\n", visible(fmt.Sprintf(format, args...)))
}

// jsonText returns a JSON value as text for standard output. For a terminal it writes control
// characters as JSON escapes, which have the same meaning.
func (s *streams) jsonText(json []byte) string {
	if s.outTerm {
		return visible(string(json))
	}
	return string(json)
}

// jsonOut returns standard output as a writer for whole lines of JSON.
func (s *streams) jsonOut() io.Writer {
	if s.outTerm {
		return terminalJSON{s}
	}
	return s.out
}

// terminalJSON writes lines of JSON to a terminal, above the progress line.
type terminalJSON struct{ s *streams }

func (t terminalJSON) Write(b []byte) (int, error) {
	defer t.s.bar.hide()()
	if _, err := io.WriteString(t.s.out, t.s.jsonText(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// printField writes one line with a name and its value. The name fills nameWidth columns.
func (s *streams) printField(nameWidth int, name, value string) {
	fmt.Fprintf(s.out, "%-*s %s\n", nameWidth, visible(name), visible(value))
}

// canReplaceLine reports whether standard error is a terminal on which a line can be replaced.
func (s *streams) canReplaceLine() bool { return s.errTerm && os.Getenv("TERM") != "dumb" }

// colors has the ANSI colours of the words for states and roles.
var colors = map[string]string{"succeeded": "32", "failed": "31", "cancelled": "33", "running": "36", "leader": "1", "draining": "33", "away": "31"}

// colored returns text in a colour if the output may have colours.
func (s *streams) colored(text, color string) string {
	if !s.color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// timeText returns a time as text: relative for a terminal, RFC 3339 for programs.
func (s *streams) timeText(t time.Time) string {
	switch {
	case t.IsZero():
		return ""
	case !s.outTerm:
		return t.UTC().Format(time.RFC3339Nano)
	}
	d := time.Since(t)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds ago", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm ago", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh ago", int(d.Hours()))
	}
	return t.Local().Format(time.DateTime)
}

// lineWriter writes to w and remembers whether the last line has no line break yet.
type lineWriter struct {
	w    io.Writer
	open bool
}

func (l *lineWriter) Write(b []byte) (int, error) {
	if len(b) > 0 {
		l.open = b[len(b)-1] != '\n'
	}
	return l.w.Write(b)
}

// endLine writes a line break if the last line has none.
func (l *lineWriter) endLine() {
	if l.open {
		fmt.Fprintln(l)
	}
}

// prefixed writes text to w, and prefix before each line.
func prefixed(w io.Writer, prefix, text string) {
	if text == "" {
		return
	}
	for line := range strings.Lines(text) {
		fmt.Fprintf(w, "%s%s\n", prefix, strings.TrimSuffix(line, "\n"))
	}
}
