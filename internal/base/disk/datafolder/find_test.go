package datafolder

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFind(t *testing.T) {
	top := t.TempDir()
	below := filepath.Join(top, "a", "b")
	own := filepath.Join(top, ".farm")
	for _, dir := range []string{below, own} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	check := func(in, want string, found bool) {
		t.Helper()
		t.Chdir(in)
		path, ok := FindLocal()
		if ok != found || path != want {
			t.Errorf("in %s: %s, %v, want %s, %v", in, path, ok, want, found)
		}
	}
	check(top, ".farm", true)
	check(below, own, true)
	// Another user could have put a farm into a folder to which everybody can write.
	if err := os.Chmod(top, 0o777); err != nil {
		t.Fatal(err)
	}
	check(below, ".farm", false)
	check(top, ".farm", true)
}
