package layout

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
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
