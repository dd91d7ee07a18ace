package lineedit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"unicode/utf8"

	"golang.org/x/term"
)

// ErrInterrupt is returned if the user pressed Ctrl-C.
var ErrInterrupt = errors.New("interrupted with Ctrl-C")

// indent is the text that Tab inserts at the beginning of a line.
const indent = "    "

// maxListed is the maximum number of completion candidates on the screen.
const maxListed = 120

// defaultWidth is the number of columns of a terminal whose size is unknown.
const defaultWidth = 80

// Completer returns the candidates that complete head, the text before the cursor. A candidate
// replaces head[start:]. The call may block for a moment.
type Completer func(head string) (start int, candidates []string)

// Line is a line of input without its line end.
type Line struct {
	Text   string
	Pasted bool // the complete line was pasted
}

// Editor reads lines from a terminal. It is not safe for concurrent use. Between two lines
// the terminal is in its normal mode for output, and Ctrl-C sends a signal. Input during
// that time remains invisible until the next call of ReadLine.
type Editor struct {
	in, out  *os.File
	keys     keyReader
	term     *term.Terminal
	history  *History
	complete Completer
	original *term.State // the state that Close restores
}

// NewEditor returns an editor for the terminal with the given input and output. Call Close
// to restore the terminal. complete can be nil.
func NewEditor(in, out *os.File, history *History, complete Completer) (*Editor, error) {
	original, err := term.GetState(int(in.Fd()))
	if err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	e := &Editor{in: in, out: out, history: history, complete: complete, original: original}
	e.keys.in = in
	e.resetTerminal()
	if err := disableEcho(int(in.Fd())); err != nil {
		return nil, fmt.Errorf("terminal: %w", err)
	}
	return e, nil
}

// Close restores the terminal.
func (e *Editor) Close() error { return term.Restore(int(e.in.Fd()), e.original) }

// resetTerminal replaces the terminal by one without an unfinished line.
func (e *Editor) resetTerminal() {
	e.term = term.NewTerminal(&screen{e}, "")
	e.term.History = e.history
	e.term.AutoCompleteCallback = e.handleKey
}

// screen gives package term access to the terminal.
type screen struct{ e *Editor }

func (s *screen) Read(b []byte) (int, error) { return s.e.keys.Read(b) }

// Write replaces tabs by spaces, because package term counts a tab as one column.
func (s *screen) Write(b []byte) (int, error) {
	if bytes.IndexByte(b, '\t') < 0 {
		return s.e.out.Write(b)
	}
	_, err := s.e.out.Write(bytes.ReplaceAll(b, []byte{'\t'}, []byte{' '}))
	return len(b), err
}

// ReadLine shows the prompt and reads a line. It returns ErrInterrupt for Ctrl-C. It
// returns io.EOF for Ctrl-D at the beginning of a line, or if the terminal is gone. If ctx
// ends, it returns its cause, and the editor can only be closed.
func (e *Editor) ReadLine(ctx context.Context, prompt string) (Line, error) {
	fd := int(e.in.Fd())
	previousMode, err := term.MakeRaw(fd)
	if err != nil {
		return Line{}, fmt.Errorf("terminal: %w", err)
	}
	defer func() {
		e.term.SetBracketedPasteMode(false)
		_ = term.Restore(fd, previousMode)
	}()
	e.resize()
	stopFollowing := e.followSize()
	defer stopFollowing()
	e.term.SetPrompt(prompt)
	e.term.SetBracketedPasteMode(true)
	// A read cannot be interrupted, so it runs in a goroutine.
	type read struct {
		text string
		err  error
	}
	done := make(chan read, 1)
	go func() {
		text, err := e.term.ReadLine()
		done <- read{text, err}
	}()
	var result read
	select {
	case result = <-done:
	case <-ctx.Done():
		return Line{}, context.Cause(ctx) // the goroutine ends with the process
	}
	line := Line{Text: printable(result.text), Pasted: errors.Is(result.err, term.ErrPasteIndicator)}
	if result.err == nil || line.Pasted {
		return line, nil
	}
	e.resetTerminal()
	// Package term returns the same error for Ctrl-C and Ctrl-D.
	interrupted := e.keys.last == ctrlC
	if interrupted {
		e.keys.unread, e.keys.last = nil, 0 // drops the rest of the cancelled line
	}
	fmt.Fprint(e.out, "\r\n")
	if interrupted {
		return Line{}, ErrInterrupt
	}
	return Line{}, io.EOF
}

// printable removes control characters, which pasted text can contain.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		const del = 0x7f
		if (r < ' ' && r != '\t') || r == del {
			return -1 // drops the character
		}
		return r
	}, s)
}

func (e *Editor) resize() {
	if w, h, err := term.GetSize(int(e.out.Fd())); err == nil && w > 0 {
		_ = e.term.SetSize(w, h) // only the drawing is affected if this fails
	}
}

// followSize updates the size of the terminal until the returned function is called.
func (e *Editor) followSize() func() {
	changed, stop := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(changed, syscall.SIGWINCH)
	go func() {
		for {
			select {
			case <-changed:
				e.resize()
			case <-stop:
				return
			}
		}
	}()
	return func() {
		signal.Stop(changed)
		close(stop)
	}
}

// handleKey is the AutoCompleteCallback of package term, and handles only Tab. At the start of a
// line, Tab indents. Elsewhere it inserts the common prefix of the candidates, or lists them if
// that adds nothing.
func (e *Editor) handleKey(line string, pos int, key rune) (newLine string, newPos int, handled bool) {
	if key != '\t' {
		return "", 0, false
	}
	head, tail := line[:pos], line[pos:]
	if strings.TrimSpace(head) == "" {
		return head + indent + tail, pos + len(indent), true
	}
	if e.complete == nil {
		return line, pos, true
	}
	start, candidates := e.complete(head)
	if len(candidates) == 0 {
		return line, pos, true
	}
	common := commonPrefix(candidates)
	if typed := pos - start; len(candidates) > 1 && len(common) <= typed {
		width, _, err := term.GetSize(int(e.out.Fd()))
		if err != nil {
			width = defaultWidth
		}
		fmt.Fprint(e.term, formatColumns(candidates, width))
		return line, pos, true
	}
	head = head[:start] + common
	return head + tail, len(head), true
}

func commonPrefix(list []string) string {
	prefix := list[0]
	for _, s := range list[1:] {
		for !strings.HasPrefix(s, prefix) {
			_, n := utf8.DecodeLastRuneInString(prefix)
			prefix = prefix[:len(prefix)-n]
		}
	}
	return prefix
}

// formatColumns arranges names in columns, from top to bottom, for a screen of the given width.
func formatColumns(names []string, width int) string {
	more := len(names) - maxListed
	if more > 0 {
		names = names[:maxListed]
	}
	widest := 0
	for _, name := range names {
		widest = max(widest, utf8.RuneCountInString(name))
	}
	columnWidth := widest + 2 // two spaces separate the columns
	perLine := max(1, width/columnWidth)
	rows := (len(names) + perLine - 1) / perLine
	var b strings.Builder
	for row := range rows {
		line := ""
		for j := row; j < len(names); j += rows {
			line += names[j] + strings.Repeat(" ", columnWidth-utf8.RuneCountInString(names[j]))
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	if more > 0 {
		fmt.Fprintf(&b, "… and %d more\n", more)
	}
	return b.String()
}
