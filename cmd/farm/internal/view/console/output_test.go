package console

import (
	"strings"
	"testing"

	"farm/tasks"
)

// A terminal that cannot move its cursor receives plain lines.
func TestDumbTerminal(t *testing.T) {
	for name, want := range map[string]bool{"dumb": false, "xterm": true} {
		t.Setenv("TERM", name)
		var errs strings.Builder
		o := NewOutput(&Streams{Out: &strings.Builder{}, Err: &errs, ErrTerm: true})
		o.showProgress(&tasks.Progress{Done: 1, Total: 2, Message: "half\x1b[2J"})
		o.eraseProgress()
		if got := strings.Contains(errs.String(), "\r"); got != want || strings.Contains(errs.String(), "[2J\x1b") {
			t.Errorf("TERM=%s: %q", name, errs.String())
		}
	}
}

func TestOutputShowsEachByteOnce(t *testing.T) {
	for _, c := range []struct {
		name           string
		live           []tasks.Output
		attempt        int
		kept, out, err string
	}{
		{"nothing live", nil, 1, "all\n", "all\n", ""},
		{"part live", []tasks.Output{{Attempt: 1, Data: []byte("al")}}, 1, "all\n", "all\n", ""},
		{"all live, more than kept", []tasks.Output{{Attempt: 1, Data: []byte("abc\n")}}, 1, "ab", "abc\n", ""},
		{"no newline at the end", []tasks.Output{{Attempt: 1, Data: []byte("abc")}}, 1, "abc", "abc", ""},
		{"second attempt", []tasks.Output{{Attempt: 1, Data: []byte("one")}, {Attempt: 2, Data: []byte("tw")}, {Attempt: 1, Data: []byte("late")}}, 2, "two", "one\ntwo", "farm: attempt 2\n"},
		{"last attempt not seen", []tasks.Output{{Attempt: 1, Data: []byte("one\n")}}, 2, "two\n", "one\ntwo\n", ""},
		{"beginning missed", []tasks.Output{{Attempt: 1, Data: []byte("end\n")}}, 1, "begin end\n", "end\n", "farm: some output was lost during a reconnect; \"farm logs\" prints all of it\n"},
	} {
		var out, errs strings.Builder
		o := NewOutput(&Streams{Out: &out, Err: &errs})
		for i := range c.live {
			o.Add(&c.live[i])
		}
		o.Finish(&tasks.Info{Attempt: c.attempt, Stdout: c.kept})
		if out.String() != c.out || errs.String() != c.err {
			t.Errorf("%s: %q, %q", c.name, out.String(), errs.String())
		}
	}
}

// A task that an early release has stored lacks the size of its output.
func TestSizeOfMissingOutput(t *testing.T) {
	for wrote, want := range map[int64]string{0: "farm: some bytes of the output are missing", 9: "farm: 5 bytes of the output are missing"} {
		var errs strings.Builder
		o := NewOutput(&Streams{Out: &strings.Builder{}, Err: &errs})
		o.Finish(&tasks.Info{Stdout: "abc\n", StdoutCut: true, StdoutBytes: wrote})
		if !strings.HasPrefix(errs.String(), want) {
			t.Errorf("got %q, want %q", errs.String(), want)
		}
	}
}
