package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

const meterPackage = `package meter

import (
	"farm"
	"time"
)

const fee = 1

type Meter struct{ Fee int }

func (m *Meter) Tick() {
	m.Fee = fee
	farm.Submit(farm.Task{Namespace: farm.Namespace(), Call: "Meter.Tick", Delay: 200 * time.Millisecond})
}

func (m *Meter) Read() int { return m.Fee }
`

// A farm with a node of release 0.6 refuses deployments. After the upgrade, the timer that a program of that release
// has started runs the deployed code, and the client of that release cannot bring its program.
func TestDeploymentWaitsForTheUpgrade(t *testing.T) {
	needConfinement(t)
	m := startMixed(t, released.Level6, "--allow", "programs")
	write := func(source string) string {
		dir := t.TempDir()
		m.must(os.WriteFile(filepath.Join(dir, "meter.go"), []byte(source), 0o600))
		return dir
	}
	before, after := write(meterPackage), write(strings.Replace(meterPackage, "fee = 1", "fee = 2", 1))
	_, err := m.command(m.old, "submit", "--ns", "meter-1", "--call", "Meter.Tick", before)
	m.must(err)
	program, err := m.Build(m.ctx, after, tasks.BuildOptions{})
	m.must(err)
	deployment := tasks.Deployment{Pattern: "meter-*", Program: program}
	read := tasks.Task{Namespace: "meter-1", Call: "Meter.Read", Timeout: time.Minute}
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		_, deployed := m.Deploy(m.ctx, deployment)
		_, called := m.Run(m.ctx, read)
		for _, err := range []error{deployed, called} {
			if err == nil || !strings.Contains(err.Error(), "feature level 7") {
				t.Errorf("with leader %d, a deployment or its call ends with %v", leader, err)
			}
		}
	}
	m.expect("meter-1", "Fee", "1")

	m.upgradeAll()
	_, err = m.Deploy(m.ctx, deployment)
	m.must(err)
	m.until("the timer runs the deployed code", func() bool {
		info, err := m.Run(m.ctx, read)
		m.must(err)
		return string(info.Value) == "2"
	})
	out, err := m.command(m.old, "submit", "--ns", "meter-1", "--call", "Meter.Tick", before)
	if err == nil || !strings.Contains(out+err.Error(), "brings other code") {
		t.Errorf("a call with the earlier code ends with %q, %v", out, err)
	}
	m.must(m.RemoveDeployment(m.ctx, deployment.Pattern, true))
	m.expect("meter-1", "Fee", "2")
	m.compare()
	m.replay()
}
