package layout

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// A service must be able to update its modules, and the newest dependencies of a node do not always
// fit together.
func TestServicesLinkFewModules(t *testing.T) {
	for pkg, want := range map[string][]string{
		"tasks":           modulesOfTasks,
		"tasks/taskstest": slices.Concat(modulesOfTasks, furtherModulesOfTaskstest),
	} {
		linked := linkedModules(t, pkg)
		for _, name := range linked {
			if !slices.Contains(want, name) {
				t.Errorf("%s links the module %s: put the code that needs it behind an interface", pkg, name)
			}
		}
		for _, name := range want {
			if !slices.Contains(linked, name) {
				t.Errorf("%s does not link the module %s: remove it from the table", pkg, name)
			}
		}
	}
}

// linkedModules returns the other modules from which a package of this module links code.
func linkedModules(t *testing.T, pkg string) []string {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", module+"/"+pkg)
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
}

// heldBack returns the versions that the manual tells users to name in "go get -u".
func heldBack(t *testing.T) []string {
	t.Helper()
	command := regexp.MustCompile(`(?m)^go get -u \./\.\.\. tool (.+)$`).FindStringSubmatch(readInModule(t, "docs/install.md"))
	if command == nil {
		t.Fatal("docs/install.md has no command that updates the libraries")
	}
	return strings.Fields(command[1])
}

func readInModule(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(moduleRoot(t), name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestManualHoldsBackTheVersionsOfGoMod(t *testing.T) {
	for _, version := range heldBack(t) {
		if !strings.Contains(readInModule(t, "go.mod"), "\t"+strings.Replace(version, "@", " ", 1)) {
			t.Errorf("docs/install.md names %s, but go.mod has another version", version)
		}
	}
}

// A user's module can select the latest release of each library. The test updates a copy of go.mod,
// so the go command compiles only what depends on a newer release.
func TestBuildsBesideTheLatestLibraries(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(readInModule(t, name)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	modFile := "-modfile=" + filepath.Join(dir, "go.mod")
	public := strings.Fields(". ./backup ./cmd/farm ./coord ./embedded ./farmtest ./localfarm ./tasks/...")
	for _, args := range [][]string{
		slices.Concat([]string{"get", modFile, "-u"}, public, heldBack(t)),
		slices.Concat([]string{"build", modFile}, public),
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = moduleRoot(t), t.Output(), t.Output()
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v: %v", cmd, err)
		}
	}
}

func TestBuildWithoutJSONv2NamesTheRemedy(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", module+"/tasks")
	list.Env = append(list.Environ(), "GOEXPERIMENT=nojsonv2")
	if out, err := list.CombinedOutput(); err == nil || !strings.Contains(string(out), "remove-nojsonv2-from-GOEXPERIMENT: ") {
		t.Errorf("got %v, want the remedy in:\n%s", err, out)
	}
}
