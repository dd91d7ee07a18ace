package console

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Results and messages begin on an empty line of the terminal, and contain no control characters.
func TestOutputErasesTheProgressLine(t *testing.T) {
	var screen strings.Builder
	s := &Streams{Out: &screen, Err: &screen, OutTerm: true, ErrTerm: true}
	s.progress.Store(&Progress{streams: s})
	s.progress.Load().draw([]string{"0/2"})
	fmt.Fprintln(s.JSONOut(), "\"\u009b\"")
	s.progress.Load().draw([]string{"1/2"})
	s.Message("a")
	s.Message("b")
	const want = `<0/2<"\u009b"` + "\n<1/2<farm: a\nfarm: b\n"
	if got := strings.ReplaceAll(screen.String(), EraseLine, "<"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOutputErasesAllProgressLines(t *testing.T) {
	var screen strings.Builder
	s := &Streams{Err: &screen, ErrTerm: true}
	s.progress.Store(&Progress{streams: s})
	s.progress.Load().draw([]string{"a", "b", "c"})
	s.progress.Load().draw([]string{"d", "e"})
	s.Message("f")
	const want = "<a\nb\nc<^<^<d\ne<^<farm: f\n"
	if got := strings.NewReplacer(EraseLine, "<", "\x1b[A", "^").Replace(screen.String()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProgressLineDoesNotWrap(t *testing.T) {
	var screen strings.Builder
	p := &Progress{streams: &Streams{Err: &screen, ErrTerm: true, errWidth: 20}}
	p.draw([]string{"8/30 rounds; round 9 waits for worker lab7"})
	if want := EraseLine + "8/30 rounds; round…"; screen.String() != want {
		t.Errorf("got %q, want %q", screen.String(), want)
	}
}

// The prompt needs the terminal as an *os.File, without a wrapper.
func TestTerminalIsNotWrapped(t *testing.T) {
	t.Setenv("TERM", "xterm")
	s := Streams{In: os.Stdin, Out: os.Stdout, InTerm: true, OutTerm: true}
	s.ReportFailedWrites(func(error) {})
	if _, out, ok := s.Editable(); !ok || out != os.Stdout {
		t.Error("there is no prompt at a terminal")
	}
}
