package compat

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/api"
	"farm/internal/dev/released"
	"farm/tasks"
)

// block submits a task and returns when it waits for a change.
func (m *mixed) block(namespace, source string) *tasks.Submitted {
	m.t.Helper()
	s, err := m.Submit(m.ctx, tasks.Task{Namespace: namespace, Source: source})
	m.must(err)
	m.until(source+" does not wait", func() bool {
		i, err := s.Get(m.ctx)
		return err == nil && i.Blocked
	})
	return s
}

// updateDespiteConflicts runs an Update that meets a conflict in each of its first four tries, unless it
// holds its namespace. It returns the number of tries.
func (m *mixed) updateDespiteConflicts() (tries int) {
	m.t.Helper()
	m.must(m.Update(m.ctx, func(tx *tasks.Tx) (err error) {
		var n int
		if err := tx.Namespace("box").Get("n", &n); err != nil {
			return err
		}
		tries++
		if tries <= 4 {
			_, err = m.Submit(m.ctx, tasks.Task{Namespace: "box", Source: "n++"})
		}
		return errors.Join(err, tx.Namespace("box").Set("n", n+1))
	}))
	return tries
}

// followsInSeries reports whether a transaction is assigned while another one with its namespace runs.
func (m *mixed) followsInSeries() bool {
	m.t.Helper()
	for range 40 { // a worker gets tasks in advance only after short attempts
		m.expect("", `import "ns/pair"; pair.n++`, "")
	}
	first, err := m.Submit(m.ctx, tasks.Task{Source: `import ("time"; "ns/pair"); pair.n++; time.Sleep(time.Hour)`})
	m.must(err)
	second, err := m.Submit(m.ctx, tasks.Task{Source: `import "ns/pair"; pair.n++`})
	m.must(err)
	info, err := second.Get(m.ctx)
	m.must(err)
	_, err = m.Cancel(m.ctx, first.ID)
	m.must(err)
	_, err = second.Wait(m.ctx)
	m.must(err)
	return info.State == tasks.Running
}

// The rules for guards, reservations, series and transactions without a worker begin when the last node is
// upgraded, although a new leader and a new worker could use them earlier.
func TestWaitingRulesNeedAllNodes(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level2)
	m.lead(newNode)
	var receivers []*tasks.Submitted
	m.on(newNode, func() {
		m.expect("box", `import "farm/coord"; var In coord.Mailbox[int]; var C coord.Channel[int]; n := 0; func Put(n int) { C.Send(n) }; func End() { C.Close() }`, "")
		for range 3 {
			receivers = append(receivers, m.block("box", "In.Take()"))
		}
		m.expect("", `import "farm"; farm.Send("box", "Put", 1); farm.Send("box", "Put", 2); farm.Send("box", "End"); 0`, "0")
		m.expect("box", "In.Put(0)", "")
		m.expect("pair", "n := 0", "")
		if m.followsInSeries() {
			t.Error("at level 2 a transaction is assigned in advance")
		}
	})
	if tries := m.updateDespiteConflicts(); tries != 5 {
		t.Errorf("at level 2 the update has needed %d tries", tries)
	}
	m.expect("other", "n := 0", "")
	_, err := m.Submit(m.ctx, tasks.Task{ID: "stranded", Source: `import "ns/other"; other.n--`, Labels: map[string]string{"gpu": "1"}})
	m.must(err)
	behind, err := m.Submit(m.ctx, tasks.Task{Namespace: "other", Source: "n++"})
	m.must(err)
	if i, err := behind.Get(m.ctx); err != nil || !strings.Contains(i.Waiting, "transaction stranded is first") {
		t.Errorf("at level 2 the task behind the transaction is %+v, %v", i, err)
	}

	m.upgradeAll()
	_, err = behind.Wait(m.ctx)
	m.must(err)
	for n, r := range receivers {
		if n > 0 {
			m.expect("box", fmt.Sprintf("In.Put(%d)", n), "")
		}
		i, err := r.Wait(m.ctx)
		m.must(err)
		if string(i.Value) != fmt.Sprint(n) {
			t.Errorf("receiver %d has got %s", n, i.Value)
		}
	}
	if tries := m.updateDespiteConflicts(); tries != 4 {
		t.Errorf("at level 3 the update has needed %d tries", tries)
	}
	m.compare()
	m.replay()
}

// A leader of level 1 does not know which code its nodes lack, so the new worker must refuse it.
func TestNewWorkerKeepsNamespacesReadable(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level1)
	m.lead(oldNode)
	m.on(newNode, func() {
		m.expect("tools", "x := 1", "")
		for _, source := range []string{`import "farm/coord"; var C coord.Counter`, `import "farm"; func F() { farm.Wait(x > 0) }`, `import f "farm"; func G() { f.Send("a", "F") }`} {
			if _, err := m.Run(m.ctx, tasks.Task{Namespace: "tools", Source: source}); err == nil || !strings.Contains(err.Error(), api.NoTransactions) {
				t.Errorf("%s: %v", source, err)
			}
		}
	})
	m.on(oldNode, func() { m.expect("tools", "x + 1", "2") })
}
