package compat

import (
	"errors"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// Old and new nodes store the same messages. A step can include them, or be undone, only after the last upgrade.
func TestStepsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level7)
	m.lead(newNode)
	v := m.View("step0", "step1")
	play := func(id string, want error) {
		_, err := v.Exec(m.ctx, `import "farm"; n := 0; func Add() { n++ }; farm.Send("elsewhere", "Missing")`)
		m.must(err)
		if _, err := v.WithMessages().Run(m.ctx, tasks.Task{ID: id, Source: `farm.Send("step0", "Add")`}); !errors.Is(err, want) {
			t.Errorf("the step gets the error %v, want %v", err, want)
		}
		if _, err := v.Undo(m.ctx, id); !errors.Is(err, want) {
			t.Errorf("undoing it gets the error %v, want %v", err, want)
		}
		m.expect("step0", "n", "0")
		m.expect("elsewhere", "1", "1")
		m.compare()
	}
	play("before", tasks.ErrInvalid)
	m.upgradeAll()
	play("after", nil)
	m.replay()
}

// A step from level 8 has no record. After the upgrade it neither runs again nor loses its undo.
func TestStepRecordsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level8)
	m.lead(newNode)
	v := m.View("step0", "step1").WithMessages()
	_, err := v.Exec(m.ctx, `import "farm"; n := 0; func Add() { n++ }; _ = farm.Namespace()`)
	m.must(err)
	const source = `farm.Send("step0", "Add")`
	runEarly := func() {
		_, err := v.Run(m.ctx, tasks.Task{ID: "early", Source: source})
		m.must(err)
		m.expect("step0", "n", "2")
	}
	runLoop := func() error {
		_, err := v.Step(m.ctx, tasks.Task{Source: source}, tasks.StepOptions{Rounds: 3})
		return err
	}
	runEarly()
	if err := runLoop(); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("a loop at level 8 gets the error %v", err)
	}
	m.compare()
	m.upgradeAll()
	runEarly()
	_, err = v.Undo(m.ctx, "early")
	m.must(err)
	m.must(runLoop())
	m.expect("step0", "n", "6")
	m.replay()
}

// runWithStoreEvery runs a loop that counts its rounds in two namespaces.
func (m *mixed) runWithStoreEvery() (*tasks.StepReport, error) {
	m.t.Helper()
	v := m.View("rare0", "rare1")
	_, err := v.Exec(m.ctx, "n := 0")
	m.must(err)
	return v.Step(m.ctx, tasks.Task{Source: "n++"}, tasks.StepOptions{Rounds: 5, StoreEvery: time.Hour})
}

// checkNoStoreEvery checks that a mixed farm refuses the option, which an old leader would ignore.
func (m *mixed) checkNoStoreEvery() {
	m.t.Helper()
	_, err := m.runWithStoreEvery()
	if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "needs feature level 10") {
		m.t.Errorf("a loop with StoreEvery gets the error %v", err)
	}
	m.expect("rare0", "n", "0")
}

// checkStoreEvery checks that the option works after the upgrade.
func (m *mixed) checkStoreEvery() {
	m.t.Helper()
	report, err := m.runWithStoreEvery()
	m.must(err)
	if report.Loop.StoreEvery != time.Hour {
		m.t.Errorf("the loop has forgotten its option: %+v", report.Loop)
	}
	m.expect("rare0", "n", "5")
	m.expect("rare1", "n", "5")
}
