package main

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/api"
	"farm/internal/base/text/present"
	"farm/internal/testutil/tier"
)

// brokenWriter returns an error after capacity bytes, as a file does.
type brokenWriter struct {
	capacity int
	err      error
}

func (w *brokenWriter) Write(b []byte) (int, error) {
	w.capacity -= len(b)
	if w.capacity < 0 {
		return 0, &fs.PathError{Op: "write", Path: "/dev/stdout", Err: w.err}
	}
	return len(b), nil
}

// If standard output cannot be written, the command ends and cancels its job. This is a
// failure, unless the reader has closed the pipe, as head does.
func TestFailedWriteEndsCommand(t *testing.T) {
	tier.Nightly(t)
	run := func(f *fakeFarm, err error, stdin string, args ...string) commandResult {
		var errs bytes.Buffer
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		a := fakeApp(t, f, &console.Streams{In: strings.NewReader(stdin), Out: &brokenWriter{2, err}, Err: &errs})
		a.io.ReportFailedWrites(cancel)
		return commandResult{a.run(ctx, append([]string{"farm"}, args...)), "", errs.String()}
	}
	f := newFakeFarm(t)
	run(f, syscall.ENOSPC, "", "status").check(t, exitFailed, "", "farm: standard output: no space left on device\n")
	run(f, syscall.EPIPE, "", "status").check(t, exitNoReader, "", "")

	f = newFakeFarm(t)
	r := run(f, syscall.EPIPE, "{}\n{}\n{}\n", "map", "--call", "F", "testdata/f.cell")
	if r.code != exitNoReader || !strings.Contains(r.err, "cancelled job") {
		t.Errorf("%+v", r)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.ContainsFunc(f.calls, func(c *api.Call) bool { return c.GetCancelJob() != nil }) {
		t.Error("the job was left behind")
	}
}

// A command for several namespaces reports each failure and completes the others.
func TestFailuresOfSeveralNamespaces(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.vars["b"] = map[string]string{"x": "1"}
	r := farmCommand(t.Context(), t, f, "", "get", "a,b,c", "x")
	if r.code != exitFailed || r.out != "b: 1\n" || !strings.Contains(r.err, " a:") || !strings.Contains(r.err, " c:") || !strings.HasSuffix(r.err, "farm: 2 of 3 failed\n") {
		t.Errorf("%+v", r)
	}
	if r := farmCommand(t.Context(), t, f, "", "get", "a", "x"); r.code != exitFailed || strings.Count(r.err, "\n") != 1 {
		t.Errorf("%+v", r)
	}
	errs := map[string]error{"a": cmdline.ErrSilent, "b": usage.Errorf("wrong")}
	err := cmdline.ForEach(t.Context(), &console.Streams{Err: &bytes.Buffer{}}, []string{"a", "b"}, func(_ context.Context, name string) (func() error, error) { return nil, errs[name] })
	if exitCode(t.Context(), err) != exitUsage || errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}

// Text of users must not control the terminal through a list or message.
func TestControlCharactersAreEscaped(t *testing.T) {
	tier.Nightly(t)
	for in, want := range map[string]string{
		"plain é 北京\tx\n":       "plain é 北京\tx\n",
		"a\r\x1b[2J\x07b\x7f":   `a\u000d\u001b[2J\u0007b\u007f`,
		"\u009b31m \u202eabc":   `\u009b31m \u202eabc`,
		"bad \xff, good \ufffd": `bad \xff, good ` + "\ufffd",
	} {
		if got := present.Visible(in); got != want {
			t.Errorf("%q is %q, want %q", in, got, want)
		}
	}
	f := newFakeFarm(t)
	const bad = "1 // fail panic \x1b[2J\rno"
	for _, args := range [][]string{{"submit", "--id", "x", "-c", bad}, {"exec", "a,b", bad}, {"task", "list"}, {"task", "show", "x"}, {"task", "wait", "x"}, {"task", "show", "\x1b[2J"}} {
		r := farmCommand(t.Context(), t, f, "", args...)
		if strings.ContainsAny(r.out+r.err, "\x1b\r") || !strings.Contains(r.out+r.err, `\u001b[2J`) {
			t.Errorf("%q: %+v", args, r)
		}
	}
	if got := (&console.Streams{OutTerm: true}).JSONText([]byte("\"\u009b2J\"")); got != `"\u009b2J"` {
		t.Errorf("a value on a terminal: %s", got)
	}
	// The output of a task is not changed.
	farmCommand(t.Context(), t, f, "", "submit", "-c", "1 // print \x1b[31mred").check(t, 0, "\x1b[31mred\n", "")
}
