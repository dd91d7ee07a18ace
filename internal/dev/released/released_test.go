package released

import (
	"os"
	"strings"
	"testing"
)

// A kept cache never answers with a command that other inputs have built.
func TestBinaryNameFollowsTheBuild(t *testing.T) {
	t.Chdir(t.TempDir())
	run := func(args ...string) string {
		out, err := git(t.Context(), args...)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out.String())
	}
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	commit := func() string {
		run("add", ".")
		return run("write-tree") // unlike a commit, a tree needs no author
	}
	const mod = "module example\n\nrequire (\n\texample.test/library v1.0.0\n)\n"
	run("init")
	write("go.mod", mod)
	write("go.sum", "")
	r := Release{Version: "0.8", Level: 8, commit: commit()}

	seen := map[string]bool{}
	for _, c := range []struct {
		what   string
		change func()
		isNew  bool
	}{
		{"the first call", func() {}, true},
		{"an edit of the checkout", func() { write("a.go", "package a") }, false},
		{"another commit", func() { r.commit = commit() }, true},
		{"a newer module", func() { write("go.mod", strings.Replace(mod, "v1.0", "v1.1", 1)) }, true},
		{"other flags", func() { t.Setenv("GOFLAGS", "-tags=other") }, true},
	} {
		c.change()
		name, err := r.binaryName(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if isNew := !seen[name]; isNew != c.isNew {
			t.Errorf("after %s, the name %s is new: %v, want %v", c.what, name, isNew, c.isNew)
		}
		seen[name] = true
	}
}
