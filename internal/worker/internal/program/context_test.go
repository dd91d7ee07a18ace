package program_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

var contexts = builder("contexts", "contexts")

func TestContextIsNoPartOfAnInput(t *testing.T) {
	tier.Nightly(t)
	u := use(t, contexts)
	for _, c := range []struct {
		call   string
		inputs []json.RawMessage
		want   []string
	}{
		{"Alone", nil, []string{"<nil>"}},
		{"Repeat", encode([]any{"ab", 2}), []string{"abab"}},
		{"Join", encode([]string{"a", "b"}), []string{"a+b"}},
		{"Live", encode(1, 2, 3), []string{"1 <nil>", "1 <nil>", "1 <nil>"}}, // each context ends with its call
	} {
		if got := u.texts(tasks.Task{Call: c.call, Inputs: c.inputs}); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.call, got, c.want)
		}
	}
	subtask, err := u.Wait(t.Context(), u.texts(tasks.Task{Call: "Delegate", Inputs: encode(3)})[0])
	u.must(err)
	if len(subtask.Results) != 1 || string(subtask.Results[0]) != `"aaa"` {
		t.Errorf("the subtask has the results %s", subtask.Results)
	}
}

func TestCancelEndsTheContext(t *testing.T) {
	tier.Nightly(t)
	u := use(t, contexts)
	task, err := u.Submit(t.Context(), tasks.Task{Program: u.program, Call: "Await"})
	u.must(err)
	for e, err := range u.Watch(t.Context(), task.ID) {
		u.must(err)
		if e.Progress != nil {
			break
		}
	}
	_, err = u.Cancel(t.Context(), task.ID)
	u.must(err)
	info, err := u.Wait(t.Context(), task.ID)
	if info == nil || info.State != tasks.Cancelled || info.Stdout != "context canceled\n" {
		t.Errorf("%+v, %v", info, err)
	}
}

func TestTimeoutEndsTheContext(t *testing.T) {
	tier.Nightly(t)
	u := use(t, contexts)
	info := u.run(tasks.Task{Call: "Await", Timeout: time.Second})
	u.expectFailure(info, "timeout", "")
	if info.Stdout != "context canceled\n" {
		t.Errorf("the output is %q", info.Stdout)
	}
	u.expectFailure(u.run(tasks.Task{Call: "Ignore", Timeout: 100 * time.Millisecond}), "timeout", "")
}

func TestCellGetsNoContext(t *testing.T) {
	tier.Nightly(t)
	u := use(t, contexts)
	info := u.run(tasks.Task{Source: "import \"context\"\nfunc F(ctx context.Context, n int) int { return n }", Call: "F", Inputs: encode(1)})
	u.expectFailure(info, "compile", "F takes a context.Context, which farm gives only to programs")
}
