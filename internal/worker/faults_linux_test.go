package worker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
)

// assignWithGrants assigns a command with grants.
func (m commandMachine) assignWithGrants(task string, w *api.Work, grants ...string) {
	m.send(assign(&api.Assign{Task: task, Attempt: 1, Kind: string(kinds.Command), Order: m.nextOrder(), Work: encode(w), Grants: grants}))
}

// pauseWithFiles is like assignWithGrants, for a script that keeps its files. It waits until the
// script pauses.
func (m commandMachine) pauseWithFiles(task, script string) {
	m.t.Helper()
	gate := m.gates + "/" + task
	m.must(syscall.Mkfifo(gate, 0o600))
	m.assignWithGrants(task, &api.Work{Argv: []string{"sh", "-c", prelude + script, gate}, KeepFiles: true})
	m.awaitText(task, "ready")
}

func (m commandMachine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (l *leader) wantEnding(task string, ending api.Ending, cause string) *api.Complete {
	l.t.Helper()
	c := l.report(task, 1)
	if c.Ending != ending || !strings.Contains(c.Cause, cause) || (c.Outcome == nil) != (ending == api.Ending_DISTURBED) {
		l.t.Errorf("%s: %v, want %v with %q", task, c, ending, cause)
	}
	return c
}

func TestWorkerIsUnfitOnlyForCommandsThatCannotStart(t *testing.T) {
	tier.Gate(t)
	m := startCommands(t, 0)
	for name, content := range map[string]string{"script": "#!/no/shell\n", "foreign": "\x7fELF of another machine"} {
		m.must(os.WriteFile(m.gates+"/"+name, []byte(content), 0o700))
	}
	m.must(os.WriteFile(m.gates+"/text", nil, 0o600))
	cases := []struct {
		argv   []string
		ending api.Ending
		cause  string
	}{
		{[]string{"no-such-program"}, api.Ending_UNFIT, `exit: cannot start "no-such-program" on worker w1; there is no such program`},
		{[]string{m.gates + "/script"}, api.Ending_UNFIT, "on worker w1; its interpreter or loader is missing"},
		{[]string{m.gates + "/foreign"}, api.Ending_UNFIT, "on worker w1; it is neither built for this machine"},
		{[]string{m.gates + "/text"}, api.Ending_UNFIT, "on worker w1; permission denied"},
		{[]string{strings.Repeat("/long", 1000)}, api.Ending_FAILURE, "file name too long"},
		{[]string{"sh", "-c", "no-such-program"}, api.Ending_FAILURE, "exit code 127"},
		{[]string{"sh", "-c", `: >a; rm -rf "$PWD" "$TMPDIR" ../*; mv "$PWD" "$TMPDIR"; exit 3`}, api.Ending_FAILURE, "exit code 3"},
	}
	for i, c := range cases {
		m.assignWithGrants(string(rune('a'+i)), &api.Work{Argv: c.argv})
	}
	for i, c := range cases {
		m.wantEnding(string(rune('a'+i)), c.ending, c.cause)
	}
	m.assignWithGrants("grant", &api.Work{Argv: []string{"true"}}, "grant:read:data")
	m.wantEnding("grant", api.Ending_UNFIT, "cannot start the command on worker w1: the task needs grant:read:data")
}

func TestCleanerSpoilsNoCommand(t *testing.T) {
	tier.Gate(t)
	m := startCommands(t, 0)
	removeAll := func() error { return os.Rename(m.work, t.TempDir()+"/removed") } // at one stroke, because the worker reacts
	removeFiles := func() error {
		return filepath.WalkDir(m.work, func(path string, e os.DirEntry, _ error) error {
			if e != nil && e.Type().IsRegular() {
				_ = os.Remove(path) // the worker can be faster
			}
			return nil
		})
	}
	for _, c := range []struct {
		task, script string
		clean        func() error
	}{
		{"loses-output", `echo result >out; pause`, removeFiles},
		{"fails", `echo input >in; pause; cat in`, removeAll},
	} {
		m.pauseWithFiles(c.task, c.script)
		m.must(c.clean())
		m.open(c.task)
		m.wantEnding(c.task, api.Ending_DISTURBED, "cannot finish the command: something on the machine has removed")
		m.assignWithGrants("after-"+c.task, &api.Work{Argv: []string{"true"}})
		m.wantEnding("after-"+c.task, api.Ending_SUCCESS, "")
	}

	m.must(errors.Join(removeAll(), os.WriteFile(m.work, nil, 0o600)))
	m.assignWithGrants("no folder", &api.Work{Argv: []string{"true"}})
	m.wantEnding("no folder", api.Ending_UNFIT, "not a directory")
}

func TestSIGHUPDisturbsAndAStopReturns(t *testing.T) {
	tier.Gate(t)
	m := startCommands(t, 0)
	hangUp := func() {
		for _, p := range handles(t) {
			_ = p.Signal(syscall.SIGHUP) // it may have ended
		}
	}
	m.pauseWithFiles("first", `trap '' HUP; pause`)
	hangUp()
	if c := m.wantEnding("first", api.Ending_DISTURBED, "SIGHUP"); strings.Contains(c.Cause, "w1") {
		t.Errorf("the cause names the worker: %s", c.Cause)
	}
	m.pauseWithFiles("second", `trap '' HUP; pause`)
	m.drain()
	hangUp()
	m.open("second")
	m.wantReturns("second")
}

func TestCellWithoutAChildIsDisturbed(t *testing.T) {
	l := start(t, func(c *Setup) { c.Command = []string{"/nowhere"} })
	l.mu.Lock()
	l.onReport = settleReport
	l.mu.Unlock()
	in := l.inNamespace("n", 4, "a", "value 1", loadOf(9, 0))
	l.send(in)
	if c := l.wantEnding("a", api.Ending_DISTURBED, "cannot start the cell: "); c.Epoch != 4 || c.Base != 9 {
		t.Errorf("the leader would refuse %v", c)
	}
}
