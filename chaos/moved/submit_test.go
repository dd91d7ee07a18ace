package moved

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// tree is a program that submits a tree of tasks. Each of them also submits a task that
// increases a counter.
const tree = `import "farm"
func Grow(depth int) {
	farm.Submit(farm.Task{Namespace: "leaves", Source: "n++"})
	if depth == 0 {
		return
	}
	for i := 0; i < 3; i++ {
		farm.Submit(farm.Task{Source: farm.Source(), Call: "Grow", Inputs: []string{farm.Input(depth - 1)}})
	}
}`

// TestTasksSubmitTasks checks on real nodes that the submissions of a task take effect
// exactly if the task succeeds, also when the leader is killed.
func TestTasksSubmitTasks(t *testing.T) {
	tier.Gate(t)
	c, cl := start(t)
	ctx := limited(t, 3*time.Minute)
	run := func(task tasks.Task) *tasks.Info {
		t.Helper()
		task.Source = "import \"farm\"\n" + task.Source
		i, err := cl.Run(ctx, task)
		if i == nil {
			t.Fatal(err)
		}
		return i
	}
	value := func(ns, key string) (n int) {
		t.Helper()
		if err := cl.Namespace(ns).Get(ctx, key, &n); err != nil {
			t.Fatalf("%s.%s: %v", ns, key, err)
		}
		return n
	}
	for _, ns := range []string{"a", "b"} {
		if err := cl.Namespace(ns).Set(ctx, "money", 100); err != nil {
			t.Fatal(err)
		}
	}

	pay := `money -= 30
farm.Submit(farm.Task{Namespace: "b", Source: "money += 30"})`
	paid := run(tasks.Task{ID: "pay", Namespace: "a", Source: pay})
	child, err := cl.Wait(ctx, "pay/1")
	if err != nil || child.Parent != "pay" || paid.Parent != "" || value("a", "money") != 70 || value("b", "money") != 130 {
		t.Errorf("%+v, %v; %d and %d", child, err, value("a", "money"), value("b", "money"))
	}

	if i := run(tasks.Task{ID: "broke", Namespace: "a", Source: pay + "\npanic(\"no\")", Retries: 2}); i.State != tasks.Failed || i.Attempt != 3 {
		t.Errorf("%+v", i)
	}
	if i := run(tasks.Task{ID: "refused", Namespace: "a", Source: "money = 0\nfarm.Submit(farm.Task{Namespace: \"no/name\", Source: \"1\"})\nmoney"}); i.State != tasks.Failed ||
		!errors.Is(i.Err(), tasks.ErrInvalid) || !strings.Contains(i.Error.Message, "submission 1, task refused/1: ") || i.Value != nil {
		t.Errorf("%+v %v", i, i.Err())
	}
	for _, id := range []string{"broke/1", "refused/1"} {
		if _, err := cl.Get(ctx, id); !errors.Is(err, tasks.ErrNotFound) {
			t.Errorf("%s: %v", id, err)
		}
	}
	// The worker must hold the committed version, also if a client has set a variable
	// meanwhile.
	if err := cl.Namespace("a").Set(ctx, "other", 1); err != nil {
		t.Fatal(err)
	}
	if i := run(tasks.Task{Namespace: "a", Source: "money++\nmoney"}); string(i.Value) != "71" {
		t.Errorf("after a refused submission money is %s", i.Value)
	}

	// Several tasks submit a task with the same ID, which must run once.
	if err := cl.Namespace("c").Set(ctx, "n", 0); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		run(tasks.Task{Source: `farm.Submit(farm.Task{ID: "once", Namespace: "c", Source: "n++"})`})
	}
	if _, err := cl.Wait(ctx, "once"); err != nil || value("c", "n") != 1 {
		t.Errorf("the task with a common ID ran %d times, %v", value("c", "n"), err)
	}

	// The leader is killed while a tree of tasks grows.
	if err := cl.Namespace("leaves").Set(ctx, "n", 0); err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Run(ctx, tasks.Task{ID: "root", Source: tree, Call: "Grow", Inputs: []json.RawMessage{[]byte("4")}}); err != nil {
		t.Fatal(err)
	}
	const nodes = 1 + 3 + 9 + 27 + 81
	waitUntil(t, "a part of the tree has run", func() bool { return value("leaves", "n") > 10 })
	s, err := cl.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(c.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == s.Leader })
	if err := c.Kill(at); err != nil {
		t.Fatal(err)
	}
	if err := c.Restart(ctx, at); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the tree has ended", func() bool {
		s, err := cl.Status(ctx)
		return err == nil && s.Tasks.Queued+s.Tasks.Running == 0
	})
	if n := value("leaves", "n"); n != nodes {
		t.Errorf("a tree of %d tasks increased the counter to %d", nodes, n)
	}
	if err := awaitSameReplicas(ctx, cl, 3); err != nil {
		t.Error(err)
	}
}

// waitUntil waits until ok returns true.
func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after a minute, waiting until %s", what)
		}
	}
}
