package compat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/scheduler"
	"farm/tasks"
)

// The rules of level 7 for chains, unique keys, waits, subtasks and paused queues begin when all nodes know them.
func TestSeriesRulesWaitForTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level6)
	m.secure()
	m.must(m.Namespace("payroll").Set(m.ctx, "total", 1))
	m.must(m.Namespace("shop").Set(m.ctx, "stock", 1))
	m.serveSeries("shop", shopHandlers())
	m.serveSeries("*", officeHandlers())
	m.lead(newNode)
	m.checkSeriesRules(false)
	_, err := m.Submit(m.ctx, tasks.Task{Handler: "step", Input: []byte("0")})
	m.must(err)
	if last := m.awaitEnd(lastOldStep); last.State != tasks.Failed {
		t.Fatalf("at level 6 the last step is %s", last.State)
	}
	behind := m.waitBehindPausedHandler()

	m.upgradeAll()
	m.must(m.awaitEnd(behind).Err())
	m.must(m.ResumeQueue(m.ctx, "carrier"))
	m.must(m.awaitEnd("ship").Err())
	m.checkSeriesRules(true)
	_, err = m.Retry(m.ctx, lastOldStep)
	m.must(err)
	m.must(m.awaitEnd(stepID(scheduler.MaxDepth + 2)).Err())
	m.compare()
	m.replay()
}

func stepID(n int) string { return fmt.Sprint("step-", n) }

// lastOldStep is the step of a chain that can submit no task at level 6.
var lastOldStep = stepID(scheduler.MaxDepth)

// awaitEnd waits until a task exists and has ended.
func (m *mixed) awaitEnd(id string) (i *tasks.Info) {
	m.t.Helper()
	m.until("task "+id+" does not end", func() bool {
		var err error
		i, err = m.Get(m.ctx, id)
		return err == nil && i.State.Final()
	})
	return i
}

// serveSeries serves handlers until the end of the test, with a work token for a pattern of namespaces.
func (m *mixed) serveSeries(pattern string, mux *tasks.Mux) {
	options := tasks.TokenOptions{Name: tasks.NewID(), Role: tasks.RoleWork, Namespaces: []string{pattern}, Handlers: []string{"*"}}
	token, _, err := m.CreateToken(m.ctx, options)
	m.must(err)
	worker, err := tasks.Options{Token: token}.Dial(m.ctx, m.nodes.Addrs()...)
	m.must(err)
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- worker.Serve(ctx, mux, tasks.WorkerOptions{Slots: 4}) }()
	m.t.Cleanup(func() {
		cancel()
		<-ended
		_ = worker.Close()
	})
}

func shopHandlers() *tasks.Mux {
	mux := tasks.NewMux()
	tasks.HandleFunc(mux, "step", func(ctx context.Context, n int) error {
		next := tasks.Task{ID: stepID(n + 1), Handler: "step", Input: fmt.Append(nil, n+1)}
		if n == scheduler.MaxDepth {
			next.Delay = time.Millisecond
		}
		if n == scheduler.MaxDepth+2 {
			return nil
		}
		_, err := tasks.FromContext(ctx).Submit(next)
		return err
	})
	tasks.HandleFunc(mux, "submit", func(ctx context.Context, x subtask) error {
		_, err := tasks.FromContext(ctx).Submit(tasks.Task{Source: x.Source, Handler: x.Handler, Unique: tasks.Unique{Key: x.Key}})
		return err
	})
	tasks.HandleFunc(mux, "wait", func(ctx context.Context, _ any) error {
		return cmp.Or(tasks.FromContext(ctx).Tx(ctx).Namespace("shop").Get("stock", new(int)), tasks.WaitForChange(time.Time{}))
	})
	return mux
}

func officeHandlers() *tasks.Mux {
	mux := tasks.NewMux()
	tasks.HandleFunc(mux, "read", func(ctx context.Context, _ any) error {
		attempt := tasks.FromContext(ctx)
		err := attempt.Tx(ctx).Namespace("payroll").Get("total", new(int))
		attempt.Log("has read: %v", err == nil)
		return err
	})
	return mux
}

// waitBehindPausedHandler lets the task "ship" meet a conflict after its queue was paused. It returns the ID of a cell that waits
// behind that task.
func (m *mixed) waitBehindPausedHandler() string {
	m.t.Helper()
	m.must(m.Namespace("depot").Set(m.ctx, "parcels", 1))
	mux := tasks.NewMux()
	tasks.HandleFunc(mux, "ship", func(ctx context.Context, _ any) error {
		var parcels int
		depot := tasks.FromContext(ctx).Tx(ctx).Namespace("depot")
		err := depot.Get("parcels", &parcels)
		if parcels == 1 {
			err = errors.Join(m.PauseQueue(ctx, "carrier"), m.Namespace("depot").Set(ctx, "parcels", 2))
		}
		return errors.Join(err, depot.Set("parcels", 0))
	})
	m.serveSeries("depot", mux)
	_, err := m.Submit(m.ctx, tasks.Task{ID: "ship", Handler: "ship", Queue: "carrier"})
	m.must(err)
	m.until("the handler meets no conflict", func() bool {
		i, err := m.Get(m.ctx, "ship")
		return err == nil && i.RerunBy == "depot"
	})
	cell, err := m.Submit(m.ctx, tasks.Task{Namespace: "depot", Source: "parcels++"})
	m.must(err)
	i, err := cell.Get(m.ctx)
	m.must(err)
	if !strings.Contains(i.Waiting, "transaction ship is first") {
		m.t.Errorf("at level 6 the cell is %s, and waits for %q", i.State, i.Waiting)
	}
	return cell.ID
}

// subtask is the input of the handler "submit".
type subtask struct{ Source, Handler, Key string }

// runParent runs a task with a unique key, which can be empty, that submits a subtask.
func (m *mixed) runParent(key string, x subtask) *tasks.Info {
	m.t.Helper()
	h, err := tasks.Submit(m.ctx, m.Client, "submit", x, tasks.Task{Unique: tasks.Unique{Key: key}})
	m.must(err)
	return m.awaitEnd(h.ID)
}

func (m *mixed) checkSeriesRules(apply bool) {
	m.t.Helper()
	check := func(rule string, applies bool, detail any) {
		if applies != apply {
			m.t.Errorf("the rule for %s applies: %v, want %v: %v", rule, applies, apply, detail)
		}
	}
	key := tasks.NewID()
	parent := m.runParent(key, subtask{Handler: "submit", Key: key})
	check("the parent's key", len(parent.DuplicateSubtasks) == 0, parent.DuplicateSubtasks)

	key = tasks.NewID()
	_, err := m.Submit(m.ctx, tasks.Task{Handler: "old", Unique: tasks.Unique{Key: key}})
	m.must(err)
	parent = m.runParent("", subtask{Handler: "new", Key: key})
	check("the key of another handler", parent.State == tasks.Succeeded, parent.Causes)

	parent = m.runParent("", subtask{Source: `import "ns/payroll"; payroll.total`})
	check("imports of subtasks", errors.Is(parent.Err(), tasks.ErrDenied), parent.Err())
	child := m.awaitEnd(m.runParent("", subtask{Handler: "read"}).ID + "/1")
	check("handlers of other workers", errors.Is(child.Err(), tasks.ErrDenied), child.Err())
	check("reads of other workers", strings.Contains(child.Stdout, "has read: false"), child.Stdout)

	h, err := m.Submit(m.ctx, tasks.Task{Handler: "wait"})
	m.must(err)
	before := m.awaitBlocked(h.ID)
	_, err = m.Retry(m.ctx, h.ID)
	m.must(err)
	after := m.awaitBlocked(h.ID)
	check("retries of waits", after.Attempt > before.Attempt, after.Attempt)
	_, err = h.Cancel(m.ctx)
	m.must(err)
}

// awaitBlocked waits until a task waits for a change.
func (m *mixed) awaitBlocked(id string) (i *tasks.Info) {
	m.t.Helper()
	m.until("task "+id+" does not wait", func() bool {
		var err error
		i, err = m.Get(m.ctx, id)
		return err == nil && i.Blocked
	})
	return i
}
