package program_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// submission is a subtask that a cell and a program must treat alike.
type submission struct {
	task, needs string // as JSON
	times       int    // default: 1
	spoil       string // see Submit in testdata/both
	kind, cause string // of the submitting task's failure; empty if it succeeds
	ownWords    bool   // the rest of the message differs between a cell and a program
}

var submissions = []submission{
	{task: `{"Source": "1"}`},
	{task: `{"Source": "1", "Retries": 2, "Queue": "q", "Args": {"a": "b"}, "Files": {"f": "eA=="}}`, needs: `{"CPUs": 1}`},
	{task: `{"Source": "func F(n int) int { return n }", "Call": "F", "Inputs": ["1"], "Engine": "vm"}`},
	{task: `{"Source": "1", "Engine": "ssa"}`},
	{task: `{"Source": "1", "Engine": "yaegi"}`},
	{task: `{"Source": "declaredLater()", "Namespace": "n"}`},
	{task: `{"Source": "import \"ns/later\"\nlater.X"}`},
	{task: `{"Call": "F", "Namespace": "n"}`},
	{task: `{"Handler": "h", "Input": "1", "Within": 1000000}`},

	{task: `{"Source": "len(5)"}`, kind: "compile", cause: "submission 1: 1:5: invalid argument"},
	{task: `{"ID": "mine", "Source": "x", "Engine": "yaegi"}`, kind: "compile", cause: "submission 1, task mine: 1:1: undefined: x"},
	{task: `{"Source": "func F() {}", "Call": "G"}`, kind: "compile", cause: "G is not a function"},
	{task: `{"Source": "if {", "Namespace": "n"}`, kind: "compile", cause: "submission 1: 1:"},
	{task: `{"Source": "import \"net\""}`, kind: "not-allowed", cause: `package "net"`},
	{task: `{"Source": "import \"os/exec\"", "Namespace": "n"}`, kind: "not-allowed", cause: "os/exec"},

	{task: `{}`, kind: "invalid", cause: "set Source, Call or Handler"},
	{task: `{"Call": "F", "InJob": true}`, kind: "invalid", cause: "does not belong to a job"},
	{task: `{"Handler": "h", "Source": "1"}`, kind: "invalid", cause: "no Source, Call, Inputs or Files"},
	{task: `{"Handler": "h", "Namespace": "n"}`, kind: "invalid", cause: "no Namespace and no Engine"},
	{task: `{"Handler": "h", "Input": "{"}`, kind: "invalid", cause: "Input is not valid JSON"},
	{task: `{"Source": "1", "Input": "1"}`, kind: "invalid", cause: "Input needs a Handler"},
	{task: `{"Source": "1", "Inputs": ["1"]}`, kind: "invalid", cause: "Inputs need a Call"},
	{task: `{"Call": "F", "Inputs": ["1", "{"]}`, kind: "invalid", cause: "input 2 is not valid JSON"},
	{task: `{"Source": "1", "Engine": "other"}`, kind: "invalid", cause: `unknown Engine "other"`},
	{task: `{"Source": "1", "Retries": -1}`, kind: "invalid", cause: "Retries: -1 is out of range"},
	{task: `{"Source": "1"}`, needs: `{"CPUs": -1}`, kind: "invalid", cause: "CPUs: -1 is out of range"},
	{task: `{"Source": "1"}`, spoil: "text", kind: "invalid", cause: "is not valid UTF-8", ownWords: true},
	{task: `{"Source": "1"}`, spoil: "date", kind: "invalid", cause: "range", ownWords: true},

	{task: `{}`, spoil: "source", kind: "limit", cause: "source: 307200 is over the limit"},
	{task: `{"Call": "F", "Namespace": "n"}`, spoil: "inputs", kind: "limit", cause: "inputs: 100001 is over the limit"},
	{task: `{"Source": "1"}`, times: 501, kind: "limit", cause: "submission 501: tasks that a task submits"},
	{task: `{"Call": "F"}`, spoil: "input", times: 5, kind: "limit", cause: "submission 5: bytes of the tasks", ownWords: true},
	{task: `{"Call": "F"}`, spoil: "frame", kind: "limit", cause: "submission 1: bytes of the tasks", ownWords: true},
}

func TestConformanceOfSubtasks(t *testing.T) {
	tier.Nightly(t)
	u := use(t, both)
	for _, c := range submissions {
		input := fmt.Sprintf("[%s, %s, %d, %q]", c.task, cmp.Or(c.needs, "{}"), max(c.times, 1), c.spoil)
		task := tasks.Task{Call: "Submit", Inputs: []json.RawMessage{[]byte(input)}, Retries: 1, Backoff: -1}
		program := u.run(task)
		task.Source = cellSource(u)
		cell := u.run(task)
		for _, info := range []*tasks.Info{cell, program} {
			if problem := c.problem(u, info); problem != "" {
				t.Errorf("%s in a %s: %s", input, info.Kind, problem)
			}
		}
		if !c.ownWords && fmt.Sprint(cell.Err()) != fmt.Sprint(program.Err()) {
			t.Errorf("%s:\n   cell: %v\nprogram: %v", input, cell.Err(), program.Err())
		}
	}
}

// problem describes how the end of the submitting task differs from the expected one.
func (c submission) problem(u user, info *tasks.Info) string {
	switch e := info.Error; {
	case info.Attempt != 1:
		return "the task was retried"
	case c.kind != "" && (e == nil || e.Kind != c.kind || !strings.Contains(e.Message, c.cause)):
		return fmt.Sprintf("error %v, want %s with %q", info.Err(), c.kind, c.cause)
	case c.kind == "" && e != nil:
		return info.Err().Error()
	case c.kind == "":
		if _, err := u.Get(u.Context(), info.ID+"/1"); err != nil {
			return err.Error()
		}
	}
	return ""
}
