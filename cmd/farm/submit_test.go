package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/work/warning"
)

func TestSubmit(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, append([]string{"submit"}, args...)...)
	}
	file := filepath.Join(t.TempDir(), "cell.go")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run("", "-c", "1 // value [1,2]").check(t, 0, "[1,2]\n", "")
	run("2 // value 2", "-").check(t, 0, "2\n", "")
	write("package main\n\nvar x = 1 // print some words\n// value 3")
	run("", file).check(t, 0, "some words\n3\n", "")
	run("", "-c", "1 // fail panic boom").check(t, 1, "", "panic: boom\n\tat cell:2:3\n")
	write("\n1 // fail compile 2:1: wrong\n")
	run("", file).check(t, 1, "", file+":2:1: wrong\n\tat "+file+":2:3\n")
	run("", "-c", "1 // fail limit too much").check(t, 4, "", "limit: too much\n\tat cell:2:3\n")
	run("", "--id", "mine", "--detach", "-c", "1").check(t, 0, "mine\n", "")
	skipped := "farm: task mine has already run on " + warning.Date(time.Unix(2, 0)) + ", and is skipped\n"
	run("", "--id", "mine", "--detach", "--json", "-c", "1").check(t, 0, "{\"id\":\"mine\",\"existing\":\"succeeded\"}\n", skipped)
	run("", "--id", "t", "--ns", "a", "--json", "-c", "1 // print hi").check(t, 0,
		`{"id":"t","namespace":"a","state":"succeeded","attempt":1,"worker":"n1","stdout":"hi\n","stderr":"","submitted":"1970-01-01T00:00:01.000000001Z","started":"1970-01-01T00:00:02Z","finished":"1970-01-01T00:00:02.5Z"}`+"\n", "")
	run("", "--id", "u", "--json", "-c", "1 // fail panic x").check(t, 1,
		`{"id":"u","state":"failed","attempt":1,"worker":"n1","stdout":"","stderr":"","error":{"kind":"panic","message":"x","stack":["2:3"]},"submitted":"1970-01-01T00:00:01.000000001Z","started":"1970-01-01T00:00:02Z","finished":"1970-01-01T00:00:02.5Z"}`+"\n", "")

	run("", "--ns", "n", "--arg", "k=v=w", "--timeout", "2s", "--retries", "3", "--priority", "-2", "--delay", "1m", "--id", "all", "-c", "1")
	all := f.submitted()
	got := all[len(all)-1]
	if got.Id != "all" || got.Namespace != "n" || got.Timeout != int64(2*time.Second) || got.Retries != 3 || got.Priority != -2 || got.Delay != int64(time.Minute) || got.Work.Args["k"] != "v=w" {
		t.Errorf("submitted %v", got)
	}
}

func TestSubmitWithID(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	farmCommand(t.Context(), t, f, "", "submit", "--id", "a", "--retries", "3", "-c", "1 // value 1").check(t, 0, "1\n", "")
	if s := f.submitted(); len(s) != 1 || s[0].Id != "a" || s[0].Retries != 3 {
		t.Errorf("submitted %v", s)
	}
}

// The command finds mistakes in the source before it submits a task. For a private task it
// does not even connect.
func TestSubmitChecksFirst(t *testing.T) {
	tier.Nightly(t)
	r := farmCommand(t.Context(), t, nil, "", "submit", "-c", "x := undefined1\ny")
	r.check(t, 1, "", "cell:1:6: undefined: undefined1\ncell:2:1: undefined: y\n")
	r = farmCommand(t.Context(), t, nil, "", "submit", "-c", `import "os/exec"`)
	if r.code != exitRefused || !strings.Contains(r.err, "cell:1:8: ") {
		t.Errorf("%+v", r)
	}
	f := newFakeFarm(t)
	if r := farmCommand(t.Context(), t, f, "", "exec", "a", "nope"); r.code != exitFailed || len(f.submitted()) != 0 {
		t.Errorf("exec: %+v, %d submitted", r, len(f.submitted()))
	}
	// Another task runs in the namespace and can change it, so only the farm can check the
	// cell.
	f.mu.Lock()
	f.tasks["other"] = &api.Task{Id: "other", State: "running"}
	f.mu.Unlock()
	if r := farmCommand(t.Context(), t, f, "", "exec", "a", "nope"); r.code != exitDone || len(f.submitted()) != 1 {
		t.Errorf("exec while another runs: %+v, %d submitted", r, len(f.submitted()))
	}
}

func TestSubmitToQueue(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, "", append([]string{"submit"}, args...)...)
	}
	run("--id", "a", "--detach", "--queue", "mail", "--key", "example.org", "--label", "gpu=1", "--label", "b=2", "--unique", "u", "--unique-while", "queued", "-c", "1 // value 1").check(t, 0, "a\n", "")
	s := f.submitted()[0]
	if s.Queue != "mail" || s.Key != "example.org" || strings.Join(s.Needs, " ") != "label:b=2 label:gpu=1" || s.Unique.Key != "u" || s.Unique.While != "queued" || s.Unique.Period != 0 {
		t.Errorf("%v", s)
	}
	// A task with a held unique key is not created. The command follows the existing task
	// and prints its value.
	run("--id", "b", "--detach", "--unique", "u", "-c", "2 // value 2").check(t, 0, "a\n", "farm: no new task, because task a has the unique key\n")
	run("--id", "c", "--detach", "--json", "--unique", "u", "--unique-while", "90s", "-c", "2").check(t, 0, "{\"id\":\"a\",\"duplicate\":true}\n", "farm: no new task, because task a has the unique key\n")
	run("--id", "d", "--unique", "u", "-c", "2 // value 2").check(t, 0, "1\n", "farm: no new task, because task a has the unique key\n")
	run("--id", "e", "--unique", "u", "--handler", "bill").check(t, 4, "",
		"farm: conflict: the unique key \"u\" belongs to task a, which calls no handler; all handlers share the unique keys, so add the handler's name to the key\n")
	all := f.submitted()
	if u := all[1].Unique; u.While != "running" {
		t.Errorf("%v", u)
	}
	if u := all[2].Unique; u.While != "" || time.Duration(u.Period) != 90*time.Second {
		t.Errorf("%v", u)
	}
	if r := farmCommand(t.Context(), t, f, "", "task", "show", "a"); !strings.Contains(r.out, "queue      mail\n") || !strings.Contains(r.out, "labels     b=2,gpu=1\n") {
		t.Errorf("%+v", r)
	}
}

// TestTimeFlags checks that the flags for times and dependencies reach the farm.
func TestTimeFlags(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	run := func(args ...string) commandResult {
		return farmCommand(t.Context(), t, f, "", append([]string{"submit"}, append(args, "-c", "1")...)...)
	}
	last := func() *api.Submit { all := f.submitted(); return all[len(all)-1] }
	run("--retries", "2", "--backoff", "3s", "--backoff-max", "1m", "--deadline", "90s", "--keep", "1h", "--after", "a,b", "--after-any", "--at", "2100-01-02T03:04:05Z")
	at := time.Date(2100, 1, 2, 3, 4, 5, 0, time.UTC).UnixNano()
	if s := last(); s.Backoff != 3e9 || s.BackoffMax != 60e9 || s.Within != 90e9 || s.Deadline != 0 || s.Keep != 3600e9 || !slices.Equal(s.After, []string{"a", "b"}) || s.AfterWhen != "any" || s.At != at {
		t.Errorf("%v", s)
	}
	run("--retries", "2", "--deadline", "2100-01-02T03:04:05Z", "--after", "a")
	if s := last(); s.Backoff != 1e9 || s.BackoffMax != 300e9 || s.Within != 0 || s.Deadline != at || s.AfterWhen != "" {
		t.Errorf("%v", s)
	}
	run("--retries", "2", "--backoff", "0")
	if s := last(); s.Backoff != 0 {
		t.Errorf("%v", s)
	}
	n := len(f.submitted())
	for _, bad := range []string{"--backoff -1s", "--deadline soon", "--deadline -3s", "--at 12", "--after-any", "--after a --after-any --after-finished", "--delay 1s --at 2100-01-02T03:04:05Z", "--keep -1s"} {
		if r := run(strings.Fields(bad)...); r.code != exitUsage {
			t.Errorf("%s: %+v", bad, r)
		}
	}
	if len(f.submitted()) != n {
		t.Error("wrong usage reached the farm")
	}
}

func TestInterruptCancelsTheTask(t *testing.T) {
	tier.Nightly(t)
	for _, args := range [][]string{{"submit", "-c", "1 // never"}, {"exec", "a", "1 // never"}, {"exec", "a,b", "1 // never"}} {
		interruptCancels(t, args)
	}
}

func interruptCancels(t *testing.T, args []string) {
	f := newFakeFarm(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan commandResult)
	go func() { done <- farmCommand(ctx, t, f, "", args...) }()
	for end := time.Now().Add(time.Minute); len(f.submitted()) == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("nothing submitted")
		}
	}
	cancel(cmdline.ErrInterrupted)
	r := <-done
	if r.code != exitInterrupted {
		t.Errorf("%q: %+v", args, r)
	}
	for _, x := range f.submitted() {
		cancelled := false
		f.mu.Lock()
		for _, c := range f.calls {
			cancelled = cancelled || c.GetCancel().GetId() == x.Id
		}
		f.mu.Unlock()
		want := "cancelled task " + x.Id
		if args[1] == "a,b" {
			want = "not changed: a,b"
		}
		if !cancelled || !strings.Contains(r.err, want) {
			t.Errorf("%q: task %s was not cancelled: %+v", args, x.Id, r)
		}
	}
}
