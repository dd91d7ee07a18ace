package compat

import (
	"path/filepath"
	"testing"

	"farm/internal/dev/released"
)

// Release 0.4 has written other command lines for these scripts, and --id still continues its jobs.
func TestScriptsOfARelease(t *testing.T) {
	needConfinement(t)
	release := releaseBinary(t, released.Level4)
	dir := t.TempDir()
	farm := startDev(t, dir, []string{"XDG_CONFIG_HOME=" + filepath.Join(dir, "config")}, "-n", "1")
	for id, script := range map[string]string{
		"function": `source /dev/null; f() { echo {n} "{n}" | cat; }; f`,
		"signal":   `echo {n} {n} | cat & wait $!; kill -0 $$`,
	} {
		line := args{"run", "--id", id, "--grid", "n=1,2", "--bash", "--", script}
		cmd := farm.command(t, line...)
		cmd.Path = release
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("the release runs %s: %v: %s", script, err, out)
		}
		if out, err := farm.command(t, line...).Output(); err != nil || string(out) != "1 1\n2 2\n" {
			t.Errorf("%s: %q, %v", script, out, err)
		}
	}
}
