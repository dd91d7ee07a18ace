package compat

import (
	"os"
	"os/exec"
	"strings"

	"farm/tasks"
)

// command runs a farm command of any version with the farm, and returns its output.
func (m *mixed) command(binary string, args ...string) (string, error) {
	cmd := exec.CommandContext(m.ctx, binary, args...)
	cmd.Env = append(os.Environ(), "FARM_ADDR="+strings.Join(m.nodes.Addrs(), ","))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// checkStaysOpen checks that the farm cannot be secured while a node runs the release.
func (m *mixed) checkStaysOpen() {
	m.t.Helper()
	if out, err := m.command(current, "secure"); err == nil || !strings.Contains(out, "cannot be secured until") {
		m.t.Fatalf("farm secure with a node of the release: %v\n%s", err, out)
	}
	if _, err := m.Secure(m.ctx); err == nil {
		m.t.Fatal("the leader has secured a farm with a node of the release")
	}
}

// secure secures the farm under load. The client of the load finds the new login by itself, and a
// client of the release learns what to do.
func (m *mixed) secure(releaseBinary string) {
	m.t.Helper()
	if out, err := m.command(current, "secure"); err != nil {
		m.t.Fatalf("farm secure: %v\n%s", err, out)
	}
	s, err := m.Status(m.ctx)
	m.must(err)
	if s.Security.Mode != tasks.ModeSecured {
		m.t.Fatalf("the farm is %s", s.Security.Mode)
	}
	if out, err := m.command(releaseBinary, "submit", "-c", "1"); err == nil || !strings.Contains(out, `run "farm login`) {
		m.t.Fatalf("a client of the release: %v\n%s", err, out)
	}
	m.note("the farm is secured")
}
