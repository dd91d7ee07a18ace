package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestUserLibraries(t *testing.T) {
	home := t.TempDir()
	if env := userRLibraries(home); env != nil {
		t.Errorf("an empty home gives %q", env)
	}
	for _, folder := range []string{".local/lib/python3.12/site-packages", "R/x86_64-pc-linux-gnu-library/4.3"} {
		if err := os.MkdirAll(filepath.Join(home, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"R_LIBS_USER=" + home + "/R/%p-library/%v"}
	if env := userRLibraries(home); !slices.Equal(env, want) {
		t.Errorf("%q, want %q", env, want)
	}
}

// Python finds the user's packages, but installs new ones into the private folder.
func TestShowUserPackages(t *testing.T) {
	python := func(home, code string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", code)
		cmd.Env = []string{"HOME=" + home}
		out, err := cmd.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	home, private := filepath.Join(t.TempDir(), "it's mine"), t.TempDir()
	const install = `import os, site; d = site.getusersitepackages(); os.makedirs(d); open(d + "/labtools.py", "w").write("n = 42")`
	if out, err := python(home, install); err != nil {
		t.Skipf("this test needs Python: %v: %s", err, out)
	}
	if err := showUserPackages(home, private, userPythons(home)); err != nil {
		t.Fatal(err)
	}
	out, err := python(private, "import labtools, site; print(labtools.n, site.getuserbase())")
	if want := "42 " + private + "/.local"; err != nil || out != want {
		t.Errorf("%q, want %q: %v", out, want, err)
	}
}
