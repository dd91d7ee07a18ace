package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

const planPackage = `package plan

import (
	"errors"
	"farm"
	"time"
)

type Plan struct{ IsOpen bool }

func (p *Plan) Open() {
	p.IsOpen = true
	farm.Send("plan-other", "Plan.Decline")
	farm.Submit(farm.Task{Namespace: farm.Namespace(), Call: "Plan.Open", Delay: time.Hour})
}

func (p *Plan) Decline() error { return errors.New("declined") }
func (p *Plan) Close()         { farm.RemoveNamespace() }
`

// At level 7, calls, timers and removals give release 0.7 and this version the same state, whichever leads. The forms
// of level 8 are refused, and work after the upgrade.
func TestObjectsInAMixedFarm(t *testing.T) {
	needConfinement(t)
	m := startMixed(t, released.Level7, "--allow", "programs")
	m.must(os.WriteFile(filepath.Join(m.dir, "plan.go"), []byte(planPackage), 0o600))
	run := func(line string, succeeds bool, text string) {
		t.Helper()
		out, err := m.command(current, strings.Fields(line)...)
		if (err == nil) != succeeds || !strings.Contains(out, text) {
			t.Errorf("farm %s: %q, %v; want %q", line, out, err, text)
		}
	}
	newForms := []string{
		"deploy --ns plan-*=Plan .", "deploy --ns plan-* --slots 5 .", "deploy --ns a-* --ns b-* .", "deploy --ns pl* .",
		"call plan-9 Plan.Close", "ns remove --cancel plan-0", "task list --method Plan.Open",
	}
	run("deploy --ns plan-* .", true, "version 1")
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		own := strings.NewReplacer("#", fmt.Sprint(leader)).Replace
		run(own("submit --ns plan-# --call Plan.Open --id open#"), true, "")
		run(own("submit --ns plan-# --call Plan.Decline --detach"), true, "")
		run(own("submit --ns plan-# --call Plan.Decline"), false, "declined")
		run(own("task wait open#/1"), false, "declined")

		count, err := m.Count(m.ctx, tasks.Filter{State: tasks.Unheard}, "") // as the buttons of the dashboard do
		m.must(err)
		if count.Tasks != 1 {
			t.Errorf("leader %d has %d unheard tasks, want only the message", leader, count.Tasks)
		}
		run("task retry --all --state unheard", true, "retried 1 task")
		run(own("task wait open#/1"), false, "declined")
		run("task remove --all --state unheard", true, "removed 1 task")

		for _, line := range newForms {
			run(line, false, "feature level 8")
		}
		run(own("submit --ns plan-# --call Plan.Open --id later# --delay 1h --detach"), true, "")
		for _, line := range []string{"ns show plan-#", "logs --ns plan-#", "ns fork plan-# plan-copy#", "ns restore --version 1 plan-#", "ns remove plan-#"} {
			run(own(line), true, "")
		}
		run(own("task show -o {{.state}} open#/2"), true, "queued")
		run(own("submit --ns plan-# --call Plan.Close"), true, "")
		run(own("task show -o {{.state}} open#/2"), true, "cancelled")
		m.compare()
	}

	m.upgradeAll()
	for _, line := range newForms {
		run(line, true, "")
	}
	run("task show -o {{.state}} later0", true, "cancelled")
	m.compare()
	m.replay()
}
