package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

func TestRefusals(t *testing.T) {
	tier.Nightly(t)
	n, ctx := startNode(t, t.TempDir()), testContext(t)
	eventually(t, "the newest level", func() bool { return n.store.Level() == record.NewestLevel })
	c, err := tasks.Dial(ctx, n.API())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	submit := func(x tasks.Task) error {
		x.Source = "1"
		_, err := c.Submit(ctx, x)
		return err
	}

	t.Run("before the log", func(t *testing.T) {
		labels := map[string]string{}
		for i := range 17 {
			labels[fmt.Sprint("k", i)] = "v"
		}
		const rounds = 50
		before := n.store.FSM.Applied()
		for range rounds {
			_, huge := c.SetQueue(ctx, "q", tasks.QueueChange{Concurrency: new(1 << 32)})
			for want, err := range map[string]error{
				`the queue name "a b" contains ' ': use 1 to 128 ASCII letters, digits, '_', '.' and '-'`:        submit(tasks.Task{Queue: "a b"}),
				`the task ID "a/1" contains '/': use 1 to 128 ASCII letters, digits, '_', '.', '-', ':' and '@'`: submit(tasks.Task{ID: "a/1"}),

				`the namespace name "-x" begins with '-'`:       c.Namespace("-x").Set(ctx, "v", 1),
				`the queue name "é" begins with 'é'`:            c.PauseQueue(ctx, "é"),
				"the task requires 17 labels; the limit is 16":  submit(tasks.Task{Labels: labels}),
				"the backoff 25h0m0s is out of range":           submit(tasks.Task{Retries: 1, Backoff: 25 * time.Hour}),
				"2200-01-01T00:00:00Z is out of range":          submit(tasks.Task{At: time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)}),
				"2600-01-01T00:00:00Z is out of range":          submit(tasks.Task{At: time.Date(2600, 1, 1, 0, 0, 0, 0, time.UTC)}), // 2015 after an overflow
				"the concurrency is 4294967296: use 0 to 10000": huge,
			} {
				if !errors.Is(err, tasks.ErrInvalid) && !errors.Is(err, tasks.ErrLimit) || !strings.Contains(err.Error(), want) {
					t.Fatalf("%v, want %s", err, want)
				}
			}
		}
		if entries := n.store.FSM.Applied() - before; entries >= rounds { // the node writes a few entries of its own
			t.Errorf("the log has %d more entries", entries)
		}
	})

	t.Run("defaults are valid", func(t *testing.T) {
		if err := submit(tasks.Task{Retries: 1, Backoff: 2 * time.Hour}); err != nil {
			t.Error(err)
		}
	})

	t.Run("from a task", func(t *testing.T) {
		_, err := c.Run(ctx, tasks.Task{Source: `import "farm"; farm.Submit(farm.Task{Source: "1", Queue: "a b"})`})
		if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), `the queue name "a b" contains ' '`) {
			t.Error(err)
		}
	})

	t.Run("IDs with marks", func(t *testing.T) {
		const source = `import "farm"; for _, id := range []string{"", "mail:a@b", "mail:a@b"} { farm.Submit(farm.Task{ID: id, Source: "6*7"}) }`
		if _, err := c.Run(ctx, tasks.Task{ID: "order:17", Source: source}); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"order:17/1", "mail:a@b"} {
			if info, err := c.Wait(ctx, id); err != nil || string(info.Value) != "42" {
				t.Errorf("%s: %+v, %v", id, info, err)
			}
		}
	})
}
