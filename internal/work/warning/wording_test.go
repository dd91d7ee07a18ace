package warning

import (
	"slices"
	"strings"
	"testing"
)

// Releases have written the messages in these tests. Never change them.

func TestStoredCauses(t *testing.T) {
	for _, c := range []struct {
		stored       string
		attempt      uint32
		kind, worker string
		circling     bool
	}{
		{"attempt 1: panic: a: b", 1, "panic", "", false},
		{"attempt 12: worker n1.a was lost: its lease has ended", 12, "worker n1.a was lost", "n1.a", false},
		{"attempt 2: error: worker w was lost", 2, "error", "", false},
		{"attempt 2: worker w is slow", 2, "worker w is slow", "", false},
		{"attempt 3: returned: workers keep stopping before the task ends, this time after 5 s", 3, "returned", "", true},
		{"attempt 2: returned: its worker stopped when it had run for 5 s", 2, "returned", "", false},
	} {
		attempt, cause := SplitCause(c.stored)
		worker, lost := LostWorker(cause)
		if attempt != c.attempt || KindOfCause(cause) != c.kind || worker != c.worker || lost != (c.worker != "") || IsCircling(cause) != c.circling {
			t.Errorf("%q: attempt %d, kind %q, worker %q, circling %v", c.stored, attempt, KindOfCause(cause), worker, IsCircling(cause))
		}
		if last := LastCause([]string{"attempt 0: first", c.stored}); last != cause || !strings.HasSuffix(c.stored, ": "+last) {
			t.Errorf("%q: the last cause is %q", c.stored, last)
		}
	}
	if last := LastCause(nil); last != "" {
		t.Errorf("the last of no causes is %q", last)
	}
}

func TestStoredProblemsOfSchedules(t *testing.T) {
	for problem, want := range map[string]bool{
		"tick.20261127T023000Z: task a has the unique key":           true,
		"tick.20261127T023000Z: a task of another token has this ID": false,
		"": false,
	} {
		if UniqueKeyHeld(problem) != want {
			t.Errorf("%q: want %v", problem, want)
		}
	}
}

func TestSplitStandardError(t *testing.T) {
	for failure, want := range map[string][2]string{
		"exit: exit code 1 on worker n3":                                           {"exit: exit code 1 on worker n3", ""},
		"exit: exit code 1 on worker n3; standard error:\n    a\n    b":            {"exit: exit code 1 on worker n3", "b"},
		"exit: exit status 2; the end of standard error:\n    x\n    the end of x": {"exit: exit status 2", "the end of x"},
	} {
		if cause, line := SplitStandardError(failure); cause != want[0] || line != want[1] {
			t.Errorf("%q has the cause %q and the line %q", failure, cause, line)
		}
	}
}

func TestSplitPanic(t *testing.T) {
	for message, want := range map[string][]string{
		"panic: never (at Picky:6:8)":           {"never", "Picky:6:8"},
		"panic: a (at b) (at f:1:28, cell:2:2)": {"a (at b)", "f:1:28", "cell:2:2"},
		"panic: no stack":                       nil,
		"the file is cut (at 7)":                nil,
	} {
		value, stack, ok := SplitPanic(message)
		if ok != (want != nil) || ok && (value != want[0] || !slices.Equal(stack, want[1:])) {
			t.Errorf("%q: %q, %q, %v", message, value, stack, ok)
		}
	}
}

func TestFailureNamesItsKindOnce(t *testing.T) {
	for _, c := range [][3]string{
		{"cancelled", "cancelled", "cancelled"},
		{"timeout", "", "timeout"},
		{"panic", "panic: boom", "panic: boom"},
		{"call", "panic: boom", "call: panic: boom"},
		{"call", "panic: panic: boom", "call: panic: boom"},
	} {
		if got := SinglePanic(FailureText(c[0], c[1])); got != c[2] {
			t.Errorf("%q: got %q", c, got)
		}
	}
}

func TestMissesFile(t *testing.T) {
	for failure, want := range map[string]bool{
		"exit code 1 on worker n3; standard error:\n    cat: a: No such file or directory": true,
		"open /etc/shadow: permission denied":                                              true,
		`cannot start "./a" on worker n3; permission denied`:                               false,
		"cp: a: Permission denied\nfarm: the sandbox may be the cause: it hides /a":        false,
		"exit code 1 on worker n3":                                                         false,
	} {
		if MissesFile(failure) != want {
			t.Errorf("%q: want %v", failure, want)
		}
	}
}

func TestOneLine(t *testing.T) {
	for message, want := range map[string]string{
		"panic: no\ngoroutine 1:\nmain":                         "panic: no",
		"exit code 1; standard error:\nloading\n  no liblzma\n": "exit code 1; standard error: no liblzma",
		"nothing follows:\n":                                    "nothing follows:",
	} {
		if got := OneLine(message); got != want {
			t.Errorf("%q gives %q, want %q", message, got, want)
		}
	}
}
