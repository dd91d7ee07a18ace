package console

import (
	"strings"
	"testing"
)

func TestTableOnATerminal(t *testing.T) {
	var b strings.Builder
	s := &Streams{Out: &b, OutTerm: true}
	tab := s.Table("NAME", "N")
	tab.Row("long\tname", 1)
	tab.Row("", 22)
	tab.Print()
	if want := "NAME       N\nlong name  1\n-          22\n"; b.String() != want {
		t.Errorf("%q", b.String())
	}
}

func TestTableFitsTheTerminal(t *testing.T) {
	var b strings.Builder
	s := &Streams{Out: &b, OutTerm: true, Width: 40}
	tab := s.Table("ID", "STATE", "RESULT", "N")
	tab.Row("01ARZ3NDEKTSV4RR", "succeeded", strings.Repeat("é", 30), 7)
	tab.Row("2", "failed", "short", 8)
	tab.Print()
	want := "ID                STATE      RESULT    N\n01ARZ3NDEKTSV4RR  succeeded  ééééééé…  7\n2                 failed     short     8\n"
	if b.String() != want {
		t.Errorf("%s, want\n%s", b.String(), want)
	}
	// The first column keeps its full width, even on a terminal that is too narrow.
	b.Reset()
	s.Width = 10
	tab.Print()
	if !strings.Contains(b.String(), "01ARZ3NDEKTSV4RR") {
		t.Errorf("%q", b.String())
	}
	b.Reset()
	s.Width, s.Color = 0, true
	tab.Print()
	if !strings.Contains(b.String(), "\x1b[31mfailed\x1b[0m  ") || !strings.Contains(b.String(), "\x1b[1mID\x1b[0m") {
		t.Errorf("%q", b.String())
	}
}

func TestWideCharactersAreAligned(t *testing.T) {
	var b strings.Builder
	s := &Streams{Out: &b, OutTerm: true, Width: 20}
	tab := s.Table("NAME", "N")
	tab.Row("北京", 1)
	tab.Row("e\u0301te\u0301", 2)
	tab.Row("x", "上海上海上海上海")
	tab.Print()
	if want := "NAME  N\n北京  1\ne\u0301te\u0301   2\nx     上海上海上海…\n"; b.String() != want {
		t.Errorf("%s, want\n%s", b.String(), want)
	}
}

// The column with the error is the last one to be shortened.
func TestCauseColumnIsCutLast(t *testing.T) {
	var b strings.Builder
	s := &Streams{Out: &b, OutTerm: true, Width: 60}
	for width, want := range map[int]string{
		200: "ID    STATE   NS  QUEUE          WORKER  RESULT\ntask  failed  -   a-long-queue…  n1      panic: cannot open the file data.csv\n",
		60:  "ID    STATE   QUEUE          RESULT\ntask  failed  a-long-queue…  panic: cannot open the file da…\n",
		44:  "ID    STATE   RESULT\ntask  failed  panic: cannot open the file d…\n",
	} {
		b.Reset()
		s.Width = width
		tab := s.Table("ID", "STATE", "NS", "QUEUE", "WORKER", "RESULT").KeepReadable("RESULT", "WORKER", "QUEUE", "NS")
		tab.Row("task", "failed", "", "a-long-queue…", "n1", "panic: cannot open the file data.csv")
		tab.Print()
		if b.String() != want {
			t.Errorf("%d columns:\n%swant\n%s", width, b.String(), want)
		}
	}
}

func TestNoColor(t *testing.T) {
	for value, want := range map[string]bool{"": true, "1": false} {
		t.Setenv("NO_COLOR", value)
		t.Setenv("TERM", "xterm")
		if got := wantsColor(true); got != want {
			t.Errorf("NO_COLOR=%q: %v", value, got)
		}
	}
	t.Setenv("NO_COLOR", "")
	t.Setenv("TERM", "dumb")
	if wantsColor(true) || wantsColor(false) {
		t.Error("colours where none can be seen")
	}
}
