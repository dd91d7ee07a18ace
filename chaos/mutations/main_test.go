package main

import (
	"path"
	"testing"

	"farm/chaos"
)

// TestMutationsApply checks that every mutation fits the source, and that farm compiles with
// all of them together.
//
//farm:long
func TestMutationsApply(t *testing.T) {
	t.Chdir("../..")
	all := mutation{name: "all"}
	build := []string{"build"}
	for _, m := range mutations {
		if _, ok := chaos.Find(m.scenario); !ok && m.test == "" {
			t.Errorf("%s: there is no scenario %q", m.name, m.scenario)
		}
		if _, err := m.apply("."); err != nil {
			t.Error(err)
		}
		all.edits = append(all.edits, m.edits...)
		for _, e := range m.edits {
			build = append(build, "./"+path.Dir(e.file))
		}
	}
	if err := all.build(t.TempDir(), build...); err != nil {
		t.Error(err)
	}
}
