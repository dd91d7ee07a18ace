package program_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/program/gobuild"
	"farm/internal/program/protocol"
	"farm/internal/testutil/tier"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

var offices = builder("mail", "mail")

// mailOrder has the fields of Mailing in testdata/mail. A test cannot import that package, because
// its import of farm keeps that path when the module is renamed.
type mailOrder struct {
	To, Call                string
	Count, Padding, Delayed int
	Prints                  bool
}

// In an idle process, the monitor of the runtime would wake by itself only after a minute.
func TestTightLoopIsPreemptedWithOneProcessor(t *testing.T) {
	tier.Nightly(t)
	u := use(t, offices)
	task := u.program.Method("Office.Spin")
	task.Namespace, task.CPUs, task.Timeout = "spin"+tasks.NewID(), 1, 45*time.Second
	for range 5 {
		u.must(u.run(task).Err())
	}
}

func startOffices(t *testing.T, build func(*gobuild.Package, context.Context, []string) ([]gobuild.Executable, error)) *machine {
	m := startMachine(t, 0)
	use(t, offices)
	built, err := buildChunks("mail", build)
	m.must(err)
	*m.sample = *built
	return m
}

// send runs Office.Send in a new namespace.
func (m *machine) send(task, subtaskBase string, mailing mailOrder) *api.Complete {
	m.Helper()
	m.adjust = func(a *api.Assign) {
		a.Namespace, a.Epoch, a.Load, a.SubtaskBase = tasks.NewID(), 1, &api.Load{}, subtaskBase
	}
	m.assign(task, &api.Work{Call: "Office.Send", Inputs: [][]byte{encode(mailing)[0]}})
	c := m.await(func(in *api.FromWorker) bool { return len(in.Completes) > 0 }).Completes[0]
	m.say(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: task, Attempt: 1}}})
	return c
}

func TestProgramKnowsTheIDsOfItsMessages(t *testing.T) {
	tier.Nightly(t)
	m := startOffices(t, (*gobuild.Package).Build)
	check := func(task, base string, mailing mailOrder) {
		mailing.To, mailing.Call = "a", "f"
		c := m.send(task, base, mailing)
		var ids []string
		m.must(json.Unmarshal(c.Outcome.Value, &ids))
		isSame := func(id string, s *api.Submit) bool { return id == s.Id }
		if len(ids) != mailing.Count || !slices.EqualFunc(ids, c.Submits, isSame) {
			t.Errorf("task %s has got %d IDs that differ from its report: %.300v", task, len(ids), ids)
		}
	}
	check("t1", "", mailOrder{Count: taskopts.MaxMessages})
	check("t2", "t2/r7", mailOrder{Count: 3})
	check("t3", "", mailOrder{Count: 5, Delayed: 3})
	for length := 36; length <= 40; length++ { // hashes begin with the numbers 1000, 100, 10 and 1
		check("t/"+strings.Repeat("x", length), "", mailOrder{Count: 101})
	}
}

func TestMethodDoesNotPassARefusedMessage(t *testing.T) {
	tier.Nightly(t)
	m := startOffices(t, (*gobuild.Package).Build)
	for want, mailing := range map[string]mailOrder{
		"needs the names":            {Call: "f", Count: 1},
		"messages that a task sends": {To: "a", Call: "Other.F", Count: taskopts.MaxMessages + 1, Padding: protocol.MaxPostNames - 8},
		"bytes of the tasks":         {To: "a", Call: "f", Count: 1000, Padding: 1000},
	} {
		mailing.Prints = true
		o := m.send("t"+tasks.NewID(), "", mailing).Outcome
		if !strings.Contains(o.Error.GetMessage(), want) || len(o.Stdout) > 0 {
			t.Errorf("want %q without output, got %.300v", want, o)
		}
	}
}

// Large arguments arrive in memory that the next request overwrites.
func TestMethodCanKeepItsLargeArguments(t *testing.T) {
	tier.Nightly(t)
	u := use(t, offices)
	name := "shelf" + tasks.NewID()
	call := func(method, argument string) string {
		task := u.program.Method("Shelf."+method, argument)
		task.Namespace = name
		info := u.run(task)
		u.must(info.Err())
		return string(info.Value)
	}
	call("Order", "abc")
	for _, letter := range []string{"a", "b", "c"} {
		if got := call("Count", letter); got != "140000" {
			t.Errorf("the shelf has %s times %s", got, letter)
		}
	}
}
