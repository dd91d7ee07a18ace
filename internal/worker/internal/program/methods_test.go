package program_test

import (
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
	"farm/internal/value/schema"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/program/testdata/objects"
	"farm/tasks"
)

// binder is a program.Namespaces without a child process.
type binder struct{ calls atomic.Int64 }

func (b *binder) Bind(_ context.Context, items map[string][]byte, description []byte) ([]byte, error) {
	b.calls.Add(1)
	var r schema.Receiver
	if err := json.Unmarshal(description, &r); err != nil {
		return nil, err
	}
	binding, err := namespace.Bind(items, r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(binding)
}

func (*binder) AttachArguments([]*api.Submit) ([]chunk.Chunk, *outcome.Failure) {
	return nil, nil
}

// startBoxes returns a machine whose program is package objects.
func startBoxes(t *testing.T, build func(*gobuild.Package, context.Context, []string) ([]gobuild.Executable, error)) *machine {
	m := startMachine(t, 0)
	use(t, boxes)
	built, err := buildChunks("objects", build)
	m.must(err)
	*m.sample = *built
	return m
}

// assignMethod assigns a call in a namespace of a deployment. A new namespace comes with the
// assignment.
func (m *machine) assignMethod(name, method string, isNew bool) {
	m.adjust = func(a *api.Assign) {
		a.Namespace, a.Epoch, a.Deployment = name, 1, "*"
		if isNew {
			a.Load = &api.Load{}
		}
	}
	m.assign("t"+tasks.NewID(), &api.Work{Call: method})
}

func (m *machine) visit(name string, isNew bool) (p objects.Place) {
	m.Helper()
	m.assignMethod(name, "Box.Visit", isNew)
	m.must(json.Unmarshal(m.success().Value, &p))
	return p
}

func TestNewObjectsNeedOneBinding(t *testing.T) {
	tier.Nightly(t)
	m := startBoxes(t, (*gobuild.Package).Build)
	for _, name := range []string{"a", "b", "c"} {
		m.visit(name, true)
	}
	if n := m.binder.calls.Load(); n != 1 {
		t.Errorf("three new objects have needed %d bindings", n)
	}
}

func TestForgottenNamespaceLeavesItsProcess(t *testing.T) {
	tier.Nightly(t)
	m := startBoxes(t, (*gobuild.Package).Build)
	first := m.visit("a", true)
	m.say(&api.Instruction{Do: &api.Instruction_Forget{Forget: "a"}})
	m.assignMethod("b", "Box.CountLiving", true)
	if living := string(m.success().Value); living != "0" {
		t.Errorf("the process still has %s objects that have visited it", living)
	}
	if again := m.visit("a", true); again != first {
		t.Errorf("a new object of the same name has the place %+v, want %+v", again, first)
	}
}

func TestDeployedProgramOfAnEarlierRelease(t *testing.T) {
	tier.Nightly(t)
	if !tier.IsNightly {
		t.Skip("it compiles the runtime of a release")
	}
	m := startBoxes(t, buildAsStored(t))
	a, b := m.visit("a", true), m.visit("b", true)
	if a.Process == b.Process {
		t.Error("two namespaces share a process that knows only one")
	}
	for name, first := range map[string]objects.Place{"a": a, "b": b} {
		if got, want := m.visit(name, false), (objects.Place{Process: first.Process, Visits: 2}); got != want {
			t.Errorf("the second call in %s has the place %+v, want %+v", name, got, want)
		}
	}
}

func TestCallNamesAMessageWithOtherCode(t *testing.T) {
	tier.Nightly(t)
	m := startBoxes(t, (*gobuild.Package).Build)
	m.adjust = func(a *api.Assign) { a.Namespace, a.Load, a.OtherCode = "a", &api.Load{}, "tick/7" }
	m.assign("t", &api.Work{Call: "Box.Visit"})
	const want = `farm: the message tick/7 waits in this namespace, and still has other code; "farm deploy"`
	if got := string(m.success().Stderr); !strings.HasPrefix(got, want) {
		t.Errorf("the output is %q, want %q", got, want)
	}
}

func TestValueThatDoesNotFitNamesTheRemedyForOldCode(t *testing.T) {
	tier.Nightly(t)
	u := use(t, boxes)
	task := u.program.Method("Box.Visit")
	task.Namespace, task.ID, task.Delay = tasks.NewID(), tasks.NewID(), time.Millisecond
	u.must(u.Namespace(task.Namespace).Set(t.Context(), "N", "no number"))
	info := u.run(task)
	u.expectFailure(info, "compile", "the stored value of N does not fit Box")
	u.expectFailure(info, "compile", `run "farm deploy" with the new code, and then "farm task retry `+task.ID+`"`)
}
