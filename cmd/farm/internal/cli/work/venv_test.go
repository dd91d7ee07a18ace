package work

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

func TestWarningOfActiveEnvironment(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", filepath.Join(dir, "env", "bin"))
	if err := os.MkdirAll("env/bin", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"env/pyvenv.cfg": "", "env/bin/python3": "", "env/bin/cat": "",
		"fit.py": "#!/usr/bin/env -S python3 -u\n", "system.py": "#!/usr/bin/python3\n"} {
		if err := os.WriteFile(name, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]bool{"python3 fit.py {}": true, "nice ./fit.py": true, "cat {} | python3": true,
		"./system.py": false, "cat python3": false, dir + "/env/bin/python3": false} {
		var messages strings.Builder
		WarnOfEnvironment(&console.Streams{Err: &messages}, strings.Fields(line), strings.Contains(line, "|"))
		if strings.Contains(messages.String(), "--here") != want {
			t.Errorf("%s: %q", line, messages.String())
		}
	}
}
