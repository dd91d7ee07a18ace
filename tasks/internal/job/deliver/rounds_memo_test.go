package deliver

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestMemoVouchesOnlyForAnIntactFolder(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var dir string
	receive := func(first, next uint64, name string) {
		must(os.WriteFile(filepath.Join(dir, name), []byte("frame"), 0o600))
		m := NewRoundsMemo(dir, "film")
		m.Add(name)
		m.Record(first, next)
	}
	for name, row := range map[string]struct {
		change   func()
		isIntact bool
	}{
		"no change":              {func() {}, true},
		"a file of the user":     {func() { must(os.WriteFile(filepath.Join(dir, "film.mp4"), nil, 0o600)) }, true},
		"a second download":      {func() { receive(0, 4, "a") }, true},
		"half a second download": {func() { receive(0, 2, "a") }, false},
		"a gap":                  {func() { receive(0, 2, "a"); receive(3, 4, "b") }, false},
		"a removed file":         {func() { must(os.Remove(filepath.Join(dir, "a"))) }, false},
		"a file of another take": {func() { must(os.Chtimes(filepath.Join(dir, "a"), time.Time{}, time.Unix(1, 0))) }, false},
		"a damaged memo":         {func() { roundMemos().Append(NewRoundsMemo(dir, "film").key, []byte{0}, maxRoundMemoBytes) }, false},
	} {
		dir = t.TempDir()
		t.Setenv("XDG_CACHE_HOME", t.TempDir())
		receive(0, 2, "a")
		receive(2, 4, "b")
		row.change()
		if got := NewRoundsMemo(dir, "film").IsIntact(4); got != row.isIntact {
			t.Errorf("%s: the folder is intact: %v", name, got)
		}
		if NewRoundsMemo(dir, "another film").IsIntact(1) {
			t.Errorf("%s: the memo vouches for another loop", name)
		}
	}
}
