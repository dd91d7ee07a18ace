package main

import (
	"path/filepath"
	"strings"
	"testing"

	"farm/tools/dist/internal/testcmd"
)

func TestRename(t *testing.T) {
	// @ stands for the module path, which is "old" at first.
	files := map[string]string{
		"go.mod":        "module @\n",
		"nested/go.mod": "module @/nested\n\nrequire (\n\t@ v0.0.0\n)\n\nreplace @ => ../old\n",
		"nested/a.go":   "package a\n\nimport \"@/tasks\"\n\nconst module = \"@\"\n\nvar _ = []string{\"@/tasks.call\", \"@/\", \"old\", \"old/host\"}\n",
		"tasks/cell.go": "import \"old\"\n6*7",
		"bank/a.go":     "package bank\n\nimport \"@\"\n\nconst cell = `import \"old\"`\n",
		"bank/cell.go":  "//go:build ignore\n\npackage bank\n\nimport \"old\"\n",
		"testdata/a.go": "package a\n\nimport \"old\"\n",
		"coord/a.go":    "package coord\n\nconst stored = \"old/coord\"\n",
		"desk/a.go":     "package desk\n\nimport (\n\t\"@\"\n\t\"@/coord\"\n)\n\nconst cell = `import \"old/coord\"`\n",
		"desk/cell.go":  "//go:build ignore\n\npackage desk\n\nimport \"old/coord\"\n",
		"testdata/b.go": "package a\n\nimport \"@/coord\"\n",
		"README.md":     "`go doc @/tasks`, cmd/old/tasks.go, .old/tasks, old/tasksets",
		"state.db":      "\x00old/tasks",
	}
	dir := t.TempDir()
	for name, text := range files {
		testcmd.Write(t, filepath.Join(dir, name), strings.ReplaceAll(text, "@", "old"))
	}
	testcmd.Commit(t, dir)
	for _, wrong := range []string{"new", "https://example.com/new", "example.com/new/", "example.com/$1"} {
		if rename(dir, wrong) == nil {
			t.Fatalf("%q is accepted", wrong)
		}
	}
	for _, to := range []string{"example.com/team/old", "example.com/team/old", "example.org/new"} {
		if err := rename(dir, to); err != nil {
			t.Fatal(err)
		}
		for name, text := range files {
			if got, want := testcmd.Read(t, filepath.Join(dir, name)), strings.ReplaceAll(text, "@", to); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}
