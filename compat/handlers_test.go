package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// The rules of level 6 for waiting, tokens, subtasks and expired failures begin when all nodes know them.
func TestHandlerRulesWaitForTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level5)
	m.secure()
	m.must(m.Namespace("ann").Set(m.ctx, "paid", 1))
	earlier, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleWork})
	m.must(err)
	stop := m.serveRules(m.Client)
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		m.checkHandlerRules(false)
	}
	m.on(newNode, m.checkReusedID) // it needs only a new leader and a new worker
	m.upgradeAll()
	m.checkHandlerRules(true)
	stop()

	later, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleWork, Namespaces: []string{"a*"}})
	m.must(err)
	for token, want := range map[string]string{earlier: "farm token create --role work --handler '*' --ns 'ann' work", later: "<nil>"} {
		worker, err := tasks.Options{Token: token}.Dial(m.ctx, m.nodes.Addrs()...)
		m.must(err)
		stop := m.serveRules(worker)
		if _, err := m.Run(m.ctx, tasks.Task{Handler: "wait"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if err := worker.Namespace("ann").Set(m.ctx, "paid", 2); !errors.Is(err, tasks.ErrDenied) {
			t.Errorf("a write outside a handler: %v", err)
		}
		stop()
		m.must(worker.Close())
	}
	m.compare()
	m.replay()
}

// serveRules serves two handlers that postpone their first attempts.
func (m *mixed) serveRules(c *tasks.Client) (stop func()) {
	mux := tasks.NewMux()
	tasks.HandleFunc(mux, "wait", func(ctx context.Context, _ any) error {
		a := tasks.FromContext(ctx)
		if err := a.Tx(ctx).Namespace("ann").Get("paid", new(int)); err != nil || a.Number > 3 {
			return err
		}
		return tasks.WaitForChange(a.Now().Add(50 * time.Millisecond))
	})
	tasks.HandleFunc(mux, "snooze", func(ctx context.Context, _ any) error {
		a := tasks.FromContext(ctx)
		if _, err := a.Submit(tasks.Task{Source: "1"}); err != nil || a.Number > 3 {
			return err
		}
		return tasks.Snooze(0)
	})
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- c.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	return func() {
		cancel()
		m.must(<-ended)
	}
}

func (m *mixed) checkHandlerRules(apply bool) {
	m.t.Helper()
	check := func(rule string, applies bool, detail any) {
		if applies != apply {
			m.t.Errorf("the rule for %s applies: %v, want %v: %v", rule, applies, apply, detail)
		}
	}
	_, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleWork, Namespaces: []string{"*"}})
	check("tokens", err == nil, err)
	_, err = m.Run(m.ctx, tasks.Task{Handler: "wait"})
	check("waiting", err == nil, err)
	i, err := m.Run(m.ctx, tasks.Task{Handler: "snooze"})
	m.must(err)
	check("snoozes", strings.Contains(fmt.Sprint(i.Causes), "dropped"), i.Causes)

	key := tasks.NewID()
	_, err = m.Run(m.ctx, tasks.Task{Handler: "snooze", Unique: tasks.Unique{Key: key, For: time.Hour}})
	m.must(err)
	i, err = m.Run(m.ctx, tasks.Task{Source: `import "farm"; farm.Submit(farm.Task{Source: "2", Unique: farm.Unique{Key: "` + key + `"}})`})
	m.must(err)
	check("unique keys", strings.Contains(fmt.Sprint(i.Causes), "dropped"), i.Causes)

	h, err := m.Submit(m.ctx, tasks.Task{Source: "3", Delay: time.Hour})
	m.must(err)
	_, err = h.Cancel(m.ctx)
	m.must(err)
	if again, err := m.Submit(m.ctx, tasks.Task{ID: h.ID, Source: "3"}); err != nil || h.Existing != "" || again.Existing != tasks.Cancelled {
		m.t.Errorf("the answers for one ID are %+v and %+v, %v", h, again, err)
	}
	i, err = m.Run(m.ctx, tasks.Task{Source: `import "farm"; farm.Submit(farm.Task{ID: "` + h.ID + `", Source: "3"})`})
	m.must(err)
	check("cancelled IDs", strings.Contains(fmt.Sprint(i.Causes), "dropped"), i.Causes)

	h, err = m.Submit(m.ctx, tasks.Task{Source: `panic("declined")`, Keep: time.Second})
	m.must(err)
	m.awaitExpiry(h.ID)
	status, err := m.Status(m.ctx)
	m.must(err)
	check("expired failures", strings.Contains(fmt.Sprint(status.Problems), h.ID), status.Problems)
}

// checkReusedID runs a cell with an ID whose earlier task has left a subtask.
func (m *mixed) checkReusedID() {
	var err error
	m.ledBy(newNode, func() {
		task := tasks.Task{ID: tasks.NewID(), Source: `import "farm"; farm.Submit(farm.Task{Source: "1"})`, Keep: time.Second}
		for range 2 {
			m.awaitExpiry(task.ID)
			_, err = m.Run(m.ctx, task)
		}
	})
	m.must(err)
}

func (m *mixed) awaitExpiry(id string) {
	m.until("task "+id+" did not expire", func() bool {
		_, err := m.Get(m.ctx, id)
		return errors.Is(err, tasks.ErrNotFound)
	})
}
