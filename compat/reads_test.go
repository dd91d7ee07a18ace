package compat

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A read needs new nodes, a new program and a new worker. Each old part would run it as a call.
func TestReadsWaitForTheUpgrade(t *testing.T) {
	needConfinement(t)
	m := startMixed(t, released.Level8, "--allow", "programs")
	m.secure()
	dir := t.TempDir()
	const source = "package meter\n\ntype Meter struct{ N int }\n\n//farm:read\nfunc (m *Meter) Add(n int) int { m.N += n; return m.N }\n"
	m.must(os.WriteFile(filepath.Join(dir, "meter.go"), []byte(source), 0o600))
	_, err := m.command(m.old, "deploy", "--ns", "meter-*", dir)
	m.must(err)
	_, err = m.command(m.old, "call", "meter-1", "Meter.Add", "5")
	m.must(err)
	read := tasks.Method("Meter.Add", 0)
	read.Namespace, read.Timeout = "meter-1", 5*time.Minute
	if _, err := m.ReadObject(m.ctx, read); err == nil || !strings.Contains(err.Error(), "feature level 9") {
		t.Errorf("with an old node, a read ends with %v", err)
	}

	m.upgradeAll()
	if _, err := m.ReadObject(m.ctx, read); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("with an old program, a read ends with %v", err)
	}
	program, err := m.Build(m.ctx, dir, tasks.BuildOptions{})
	m.must(err)
	_, err = m.Deploy(m.ctx, tasks.Deployment{Pattern: "meter-*", Program: program})
	m.must(err)
	expectSum := func(want string) {
		info, err := m.ReadObject(m.ctx, read)
		m.must(err)
		m.expectOutput("the read", string(info.Value), want)
	}
	expectSum("5")

	status, err := m.Status(m.ctx)
	m.must(err)
	for _, w := range status.Workers {
		_, err := m.DrainWorker(m.ctx, w.ID, false)
		m.must(err)
	}
	token, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	m.must(err)
	m.must(os.WriteFile(filepath.Join(m.dir, "worker.token"), []byte(token), 0o600))
	defer m.join(side{name: "old", binary: m.old})()
	_, err = m.command(m.old, "call", "meter-1", "Meter.Add", "1")
	m.must(err)
	brief := read
	brief.Timeout = 100 * time.Millisecond
	if _, err := m.ReadObject(m.ctx, brief); err == nil || !strings.Contains(err.Error(), "no connected worker of this release") {
		t.Errorf("with an old worker, a read ends with %v", err)
	}
	defer m.join(side{name: "new", binary: current})() // it must get the program without a task
	expectSum("6")
	m.compare()
}
