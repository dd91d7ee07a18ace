package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/dev/released"
)

const hoardPackage = `package hoard

type Hoard struct{ Data []byte }

var ballast []byte

func (h *Hoard) Use(mib int) int {
	if h.Data == nil {
		h.Data = make([]byte, 16<<20)
	}
	ballast = make([]byte, mib<<20)
	return len(ballast) >> 20
}
`

// Such a program does not announce the end of its loading, so the supplement for loading would let a runaway method take the machine.
func TestReleasedMethodKeepsItsMemoryLimit(t *testing.T) {
	needConfinement(t)
	old, dir := releaseBinary(t, released.Level6), t.TempDir()
	d := startNode(t, t.TempDir(), nil, "--data", "node", "--allow", "programs", "--work-dir", t.TempDir())
	if err := os.WriteFile(filepath.Join(dir, "hoard.go"), []byte(hoardPackage), 0o600); err != nil {
		t.Fatal(err)
	}
	use := func(mib string) (string, error) {
		cmd := exec.CommandContext(t.Context(), old, "submit", "--ns", "a", "--memory", "128MiB", "--call", "Hoard.Use", "--json-input", mib, dir)
		cmd.Dir, cmd.Env = d.dir, append(os.Environ(), "FARM_ADDR="+d.addrs)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for range 2 {
		if out, err := use("1"); err != nil {
			t.Fatalf("a call within its memory: %v: %s", err, out)
		}
	}
	if out, _ := use("1000"); !strings.Contains(out, "out of memory: limit 128 MiB") {
		t.Errorf("a call beyond its memory prints %q", out)
	}
}
