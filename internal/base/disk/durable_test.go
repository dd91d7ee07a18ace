package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/testutil/diskreplay"
)

func TestWriteFile(t *testing.T) {
	r := diskreplay.Record(t, nil, func(dir string, mark func(string)) error {
		dir = filepath.Join(dir, "a", "b")
		if err := MkdirAllSynced(dir); err != nil {
			return err
		}
		for _, content := range []string{"first", "second"} {
			if err := WriteSynced(filepath.Join(dir, "file"), []byte(content)); err != nil {
				return err
			}
			mark(content)
		}
		return nil
	})
	contents := []string{"", "first", "second"} // after each mark
	for c := range r.Cuts(t) {
		b, err := os.ReadFile(filepath.Join(c.Store(t), "a", "b", "file"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if n := len(c.Marks); string(b) != contents[n] && (n == 2 || string(b) != contents[n+1]) {
			t.Errorf("%v: %q", c, b)
		}
	}
}
