package main

import (
	"fmt"
	"strings"
	"testing"
)

// Results and messages begin on an empty line of the terminal, and contain no control characters.
func TestOutputErasesTheProgressLine(t *testing.T) {
	var screen strings.Builder
	s := &streams{out: &screen, err: &screen, outTerm: true, errTerm: true}
	s.bar = &progress{s: s}
	s.bar.draw("0/2")
	fmt.Fprintln(s.jsonOut(), "\"\u009b\"")
	s.bar.draw("1/2")
	s.message("a")
	s.message("b")
	const want = `<0/2<"\u009b"` + "\n<1/2<farm: a\nfarm: b\n"
	if got := strings.ReplaceAll(screen.String(), eraseLine, "<"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
