package backup

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/replica"
	"farm/tasks"
)

// The namespace has a timer for next year, and one that is due but waits in a paused queue.
func TestRestoreNamespaceWithTimers(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	c := connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
	plan := c.Namespace("plan")
	must(t, plan.Set(ctx, "owed", 0))
	_, err := c.Submit(ctx, tasks.Task{ID: "far", Namespace: "plan", Source: "owed += 100", Delay: 8760 * time.Hour, Retries: 3})
	must(t, err)
	far, err := c.Get(ctx, "far")
	must(t, err)
	onlyFar := save(t, c)
	must(t, c.PauseQueue(ctx, "held"))
	_, err = c.Submit(ctx, tasks.Task{ID: "due", Namespace: "plan", Source: "owed += 10", Delay: time.Nanosecond, Queue: "held"})
	must(t, err)
	both := save(t, c)
	wantError(t, "a removal that would leave timers", plan.Drop(ctx), tasks.ErrConflict)
	_, err = c.Cancel(ctx, "due")
	must(t, err)

	restore := func(file []byte, o NamespaceOptions, want ...string) error {
		t.Helper()
		must(t, plan.DropWithTimers(ctx))
		_, err := RestoreNamespace(ctx, c, bytes.NewReader(file), "plan", o)
		queued, listErr := c.List(ctx, tasks.Filter{State: tasks.Queued})
		must(t, listErr)
		var got []string
		for _, i := range queued {
			got = append(got, i.ID)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%+v: the timers are %q, want %q: %v", o, got, want, err)
		}
		return err
	}
	must(t, restore(onlyFar, NamespaceOptions{}, "far"))
	again, err := c.Get(ctx, "far")
	if err != nil || !again.NotBefore.Equal(far.NotBefore) || again.Options.Retries != 3 {
		t.Errorf("the timer is %+v, want %+v: %v", again, far, err)
	}
	must(t, restore(both, NamespaceOptions{As: "copy"}))
	if _, stops := errors.AsType[*ChoiceError](restore(both, NamespaceOptions{})); !stops {
		t.Error("a due timer does not stop the restore")
	}
	_, err = plan.Show(ctx)
	wantError(t, "the namespace after that stop", err, tasks.ErrNotFound)
	must(t, restore(both, NamespaceOptions{Timers: NoTimers}))
	must(t, restore(both, NamespaceOptions{Timers: FutureTimers}, "far"))
	must(t, restore(both, NamespaceOptions{Timers: AllTimers}, "due", "far"))
	must(t, c.ResumeQueue(ctx, "held"))
	if i, err := plan.Exec(ctx, "owed"); err != nil || string(i.Value) != "10" {
		t.Errorf("the due timer gives %+v: %v", i, err)
	}
}

// Only the retry of a failed timer continues its series, so a restore must not drop it. Nor may the
// failure stay beside the restored timer, because its retry would begin a second series.
func TestRestoreNamespaceWithAFailedTimer(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	c := connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
	plan := c.Namespace("plan")
	const arm = `import "farm"; owed, canMail := 0, false; func Bill() { if !canMail { panic("no mail") }; owed += 10 }
		farm.Submit(farm.Task{Namespace: "plan", Source: "Bill()", Delay: 1})`
	_, err := c.Run(ctx, tasks.Task{ID: "arm", Namespace: "plan", Source: arm})
	must(t, err)
	if i, _ := c.Wait(ctx, "arm/1"); i == nil || i.State != tasks.Failed {
		t.Fatalf("the timer is %+v", i)
	}
	file := save(t, c)
	must(t, plan.Drop(ctx))

	_, err = RestoreNamespace(ctx, c, bytes.NewReader(file), "plan", NamespaceOptions{})
	if _, stops := errors.AsType[*ChoiceError](err); !stops {
		t.Fatalf("a failed timer does not stop the restore: %v", err)
	}
	_, err = RestoreNamespace(ctx, c, bytes.NewReader(file), "plan", NamespaceOptions{Timers: AllTimers})
	must(t, err)
	_, err = plan.Exec(ctx, "canMail = true") // behind the due timer, which fails again
	must(t, err)
	for _, err := range c.RetryAll(ctx, tasks.Filter{Accept: []string{"no-namespace"}}) {
		must(t, err)
	}
	if i, err := plan.Exec(ctx, "owed"); err != nil || string(i.Value) != "10" {
		t.Errorf("the timer gives %+v, want 10: %v", i, err)
	}
}
