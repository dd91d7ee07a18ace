package released

import "testing"

// A kept cache never answers with a command that other inputs have built.
func TestBinaryNameFollowsTheBuild(t *testing.T) {
	r := Last
	seen := map[string]bool{}
	for _, c := range []struct {
		what   string
		change func()
		isNew  bool
	}{
		{"the first call", func() {}, true},
		{"the second call", func() {}, false},
		{"another commit", func() { r.commit = "other" }, true},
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
