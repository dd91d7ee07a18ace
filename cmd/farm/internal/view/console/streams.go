// Package console has the input and output of a command: messages, tables, progress lines, values
// and JSON. It adapts them to a terminal or a pipe, and never connects to a farm.
package console

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"text/template"
	"time"

	"golang.org/x/term"

	"farm/internal/base/disk/atomicfile"
	"farm/internal/base/text/present"
)

// Streams has the inputs and outputs of a command, and the properties of their terminals.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
	InTerm   bool // In is a terminal
	OutTerm  bool // Out is a terminal: tables are aligned
	ErrTerm  bool // Err is a terminal: progress is visible
	Width    int  // columns of the terminal of Out, 0 if unknown
	errWidth int  // the same for Err
	Color    bool

	// progress is the latest progress line; nil if there was none. Any goroutine can write a
	// message.
	progress atomic.Pointer[Progress]

	// Template is the parsed template of -o, or nil if objects are printed as JSON.
	Template *template.Template
	// signalHandler is the function that receives signals instead of the command. See OnSignal.
	signalHandler atomic.Pointer[func(os.Signal) bool]
}

// Standard returns the streams of the process.
func Standard() *Streams {
	outTerm := term.IsTerminal(int(os.Stdout.Fd()))
	return &Streams{
		Width: widthOf(os.Stdout), errWidth: widthOf(os.Stderr),
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		InTerm: term.IsTerminal(int(os.Stdin.Fd())), OutTerm: outTerm, ErrTerm: term.IsTerminal(int(os.Stderr.Fd())),
		Color: wantsColor(outTerm),
	}
}

// widthOf returns the columns of a terminal, or 0 if they are unknown or the file is no terminal.
func widthOf(f *os.File) int {
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// wantsColor reports whether the output may have colours. See no-color.org.
func wantsColor(terminal bool) bool {
	return terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// ErrOutput is the cause of a command's context after a failed write to standard output.
var ErrOutput = errors.New("standard output")

// reportingWriter is a standard output that reports failed writes, so that the command ends when
// nobody can receive its output.
type reportingWriter struct {
	w         io.Writer
	onFailure func(cause error) // can be called several times
}

// ReportFailedWrites makes standard output call failed after a failed write. It does not wrap a
// terminal, because the prompt needs the *os.File, and because a process receives a signal
// when its terminal closes.
func (s *Streams) ReportFailedWrites(failed func(cause error)) {
	if !s.OutTerm {
		s.Out = &reportingWriter{w: s.Out, onFailure: failed}
	}
}

func (r *reportingWriter) Write(b []byte) (int, error) {
	n, err := r.w.Write(b)
	if err != nil {
		var path *os.PathError
		if errors.As(err, &path) {
			err = path.Err
		}
		err = fmt.Errorf("%w: %w", ErrOutput, err)
		r.onFailure(err)
	}
	return n, err
}

// OutFile returns standard output if it is a file or a pipe, and otherwise nil.
func (s *Streams) OutFile() *os.File {
	// ReportFailedWrites has wrapped each standard output that is no terminal.
	if out, ok := s.Out.(*reportingWriter); ok {
		f, _ := out.w.(*os.File)
		return f
	}
	return nil
}

// WritesTo reports whether standard output goes to the given file.
func (s *Streams) WritesTo(file os.FileInfo) bool {
	stdout, err := s.OutFile().Stat() // Stat of a nil file returns an error
	return err == nil && os.SameFile(file, stdout)
}

// MakeOutPrivate prepares standard output for a token, a key or a backup, so that only its owner
// can read a file to which it is redirected. Call it before the farm creates a secret that it
// cannot show again.
func (s *Streams) MakeOutPrivate() error {
	if out, ok := s.Out.(*reportingWriter); ok {
		return atomicfile.MakePrivate(out.w)
	}
	return atomicfile.MakePrivate(s.Out)
}

// hideProgress keeps the progress line, if there is one, off the screen until the call of release.
func (s *Streams) hideProgress() (release func()) { return s.progress.Load().hide() }

// Message writes a message to standard error.
func (s *Streams) Message(format string, args ...any) {
	release := s.hideProgress()
	defer release()
	fmt.Fprintf(s.Err, "farm: %s\n", present.Visible(fmt.Sprintf(format, args...)))
}

// Lines writes the lines of another program to standard error.
func (s *Streams) Lines(text string) {
	release := s.hideProgress()
	defer release()
	fmt.Fprintln(s.Err, present.Visible(text))
}

// JSONText returns a JSON value as text for standard output. For a terminal it writes control
// characters as JSON escapes, which have the same meaning.
func (s *Streams) JSONText(json []byte) string {
	if s.OutTerm {
		return present.Visible(string(json))
	}
	return string(json)
}

// JSONOut returns standard output as a writer for whole lines of JSON.
func (s *Streams) JSONOut() io.Writer {
	if s.OutTerm {
		return terminalJSON{s}
	}
	return s.Out
}

// terminalJSON writes lines of JSON to a terminal, above the progress line.
type terminalJSON struct{ s *Streams }

func (t terminalJSON) Write(b []byte) (int, error) {
	release := t.s.hideProgress()
	defer release()
	if _, err := io.WriteString(t.s.Out, t.s.JSONText(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// TextOut returns standard output as a writer for any bytes. On a terminal they appear above the
// progress line.
func (s *Streams) TextOut() io.Writer {
	if s.OutTerm {
		return terminalText{s}
	}
	return s.Out
}

// terminalText writes to a standard output that is a terminal.
type terminalText struct{ s *Streams }

func (t terminalText) Write(b []byte) (int, error) { return t.s.writeAboveProgress(t.s.Out, b) }

// TextErr is like TextOut, for standard error.
func (s *Streams) TextErr() io.Writer { return errorText{s} }

type errorText struct{ s *Streams }

func (t errorText) Write(b []byte) (int, error) { return t.s.writeAboveProgress(t.s.Err, b) }

// writeAboveProgress writes b to w, and keeps the progress line away while a line is incomplete.
func (s *Streams) writeAboveProgress(w io.Writer, b []byte) (int, error) {
	release := s.hideProgress()
	defer release()
	if progress := s.progress.Load(); progress != nil && len(b) > 0 {
		progress.lineOpen = b[len(b)-1] != '\n'
	}
	return w.Write(b)
}

// PrintField writes one line with a name and its value. The name fills nameWidth columns.
func (s *Streams) PrintField(nameWidth int, name, value string) {
	fmt.Fprintf(s.Out, "%-*s %s\n", nameWidth, present.Visible(name), present.Visible(value))
}

// CanReplaceLine reports whether standard error is a terminal on which a line can be replaced.
func (s *Streams) CanReplaceLine() bool { return s.ErrTerm && os.Getenv("TERM") != "dumb" }

// The ANSI codes of colours.
const (
	bold   = "1"
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
)

// colors has the colours of the words for states and roles.
var colors = map[string]string{"succeeded": green, "failed": red, "cancelled": yellow, "running": cyan, "leader": bold, "draining": yellow, "away": red}

// colored returns text in a colour if the output may have colours.
func (s *Streams) colored(text, color string) string {
	if !s.Color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// Bold returns text in bold if the output may have colours.
func (s *Streams) Bold(text string) string { return s.colored(text, bold) }

// TimeText returns a time as text: relative for a terminal, RFC 3339 for programs.
func (s *Streams) TimeText(t time.Time) string {
	switch {
	case t.IsZero():
		return ""
	case !s.OutTerm:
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

// LineWriter writes to W and remembers whether the last line has no line break yet.
type LineWriter struct {
	W    io.Writer
	open bool
}

// Write passes b to W.
func (l *LineWriter) Write(b []byte) (int, error) {
	if len(b) > 0 {
		l.open = b[len(b)-1] != '\n'
	}
	return l.W.Write(b)
}

// EndLine writes a line break if the last line has none.
func (l *LineWriter) EndLine() {
	if l.open {
		fmt.Fprintln(l)
	}
}

// Prefixed writes text to w, and prefix before each line.
func Prefixed(w io.Writer, prefix, text string) {
	if text == "" {
		return
	}
	for line := range strings.Lines(text) {
		fmt.Fprintf(w, "%s%s\n", prefix, strings.TrimSuffix(line, "\n"))
	}
}

// Editable returns the files of the terminal if the user can edit lines there.
func (s *Streams) Editable() (in, out *os.File, ok bool) {
	if !s.InTerm || !s.OutTerm || os.Getenv("TERM") == "dumb" {
		return nil, nil, false
	}
	in, isIn := s.In.(*os.File)
	out, isOut := s.Out.(*os.File)
	return in, out, isIn && isOut
}

// OnInterrupt makes f receive Ctrl-C instead of the whole command. The caller must call
// release.
func (s *Streams) OnInterrupt(f func()) (release func()) {
	return s.OnSignal(func(signal os.Signal) bool {
		if signal == os.Interrupt {
			f()
		}
		return signal == os.Interrupt
	})
}

// OnSignal is like OnInterrupt for all signals that end a command. f reports whether it has handled
// one.
func (s *Streams) OnSignal(f func(os.Signal) bool) (release func()) {
	s.signalHandler.Store(&f)
	return func() { s.signalHandler.CompareAndSwap(&f, nil) }
}

// PassInterrupt passes a signal to the function of OnSignal. It reports whether that has handled
// it.
func (s *Streams) PassInterrupt(signal os.Signal) bool {
	f := s.signalHandler.Load()
	return f != nil && (*f)(signal)
}
