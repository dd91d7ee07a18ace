package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
)

const feePackage = `package fee

import (
	"errors"
	"farm"
	"time"
)

type Plan struct{ IsOpen bool }

func (p *Plan) Open() {
	p.IsOpen = true
	farm.To(farm.Namespace()).Named("fee").After(time.Hour).Send((*Plan).Charge)
	farm.To("plan-bank").After(time.Hour).Reply((*Plan).Charged).Send((*Plan).Charge)
}

func (p *Plan) Charge() (int, error)    { return 0, errors.New("declined") }
func (p *Plan) Charged(farm.Reply[int]) {}
`

// Release 0.8 and this version treat failures, retries and open requests alike, whichever leads. After
// the upgrade, the new rules also apply to the timers and requests from before.
func TestSourcesInAMixedFarm(t *testing.T) {
	needConfinement(t)
	m := startMixed(t, released.Level8, "--allow", "programs")
	m.must(os.WriteFile(filepath.Join(m.dir, "fee.go"), []byte(feePackage), 0o600))
	run := func(line string, succeeds bool, text string) {
		t.Helper()
		out, err := m.command(current, strings.Fields(line)...)
		if (err == nil) != succeeds || !strings.Contains(out, text) {
			t.Errorf("farm %s: %q, %v; want %q", line, out, err, text)
		}
	}
	run("deploy --ns plan-*=Plan .", true, "version 1")
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		own := strings.NewReplacer("#", fmt.Sprint(leader)).Replace
		run(own("call --id open# plan-# Open"), true, "")
		run(own("call --id fee.run-# plan-# Charge"), false, "declined")
		run(own("submit --id cell# -c panic(1)"), false, "panic")
		run(own("task wait cell#"), false, "panic")
		run(own("task cancel open#/1"), true, "")
		run(own("task retry open#/1"), true, "")
		run(own("task wait open#/1"), false, "declined")
		run(own("ns fork plan-# plan-copy#"), true, "")
		run(own("ns remove plan-#"), true, "")
		run("task list --source timer", false, "feature level 9")
		m.compare()
	}
	run("call --id before plan-9 Open", true, "")

	m.upgradeAll()
	run("call --id fee.run-9 plan-9 Charge", false, "declined")
	run("submit -c panic(1)", false, "panic")
	run("task list --state unheard", true, " 4 seen: ") // these tasks are from an older feature level
	run("task remove --all --state unheard", true, "removed 6 tasks")
	if out, err := m.command(m.old, "submit", "--id", "old-client", "-c", "panic(1)"); err == nil {
		t.Errorf("the task has not failed: %s", out)
	}
	run("task list --state unheard -o {{.id}}:{{.cautions}}", true, "old-client:[seen]")
	run("task cancel --source timer", true, "before/1")
	run("task retry before/1", true, "keeps its start time")
	run("ns remove plan-9", true, "1 open request: before/2")
	m.compare()
	m.replay()
}
