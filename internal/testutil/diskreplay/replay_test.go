package diskreplay

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// replaceFile replaces a file so that readers never see a partial one.
func replaceFile(dir, content string) error {
	f, err := os.Create(filepath.Join(dir, "new"))
	if err != nil {
		return err
	}
	_, err = f.WriteString(content)
	if err := errors.Join(err, f.Sync(), f.Close(), os.Rename(f.Name(), filepath.Join(dir, "file"))); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

var (
	before = strings.Repeat("old ", 10)
	after  = strings.Repeat("new ", 10)
)

func fill(dir string) error { return os.WriteFile(filepath.Join(dir, "file"), []byte(before), 0o600) }

func TestCuts(t *testing.T) {
	r := Record(t, fill, func(dir string, mark func(string)) error {
		if err := replaceFile(dir, after); err != nil {
			return err
		}
		mark("replaced")
		return os.Remove(filepath.Join(dir, "file"))
	})
	var got []string
	for c := range r.Cuts(t) {
		b, err := os.ReadFile(filepath.Join(c.Store(t), "file"))
		is := map[string]string{before: "old", after: "new"}[string(b)]
		if errors.Is(err, os.ErrNotExist) {
			is = "none"
		}
		got = append(got, strings.Join(append(c.Marks, c.String(), is), ": "))
	}
	want := []string{
		"killed before clear new, after 0 marks: old",
		"killed before write new (40 bytes at 0), after 0 marks: old",
		"killed before the end of write new (40 bytes at 0), of which 16 bytes are written, after 0 marks: old",
		"killed before the end of write new (40 bytes at 0), of which 32 bytes are written, after 0 marks: old",
		"power failed before sync new, after 0 marks: old",
		"killed before rename new to file, after 0 marks: old",
		"power failed before sync folder ., after 0 marks: old",
		"replaced: killed before remove file, after 1 marks: new",
		"replaced: killed before the end, after 1 marks: none",
		"replaced: power failed before the end, after 1 marks: new",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Without syncs, a power failure can lose the new file or its content.
func TestMissingSyncIsFound(t *testing.T) {
	r := Record(t, fill, func(dir string, mark func(string)) error {
		if err := os.WriteFile(filepath.Join(dir, "new"), []byte(after), 0o600); err != nil {
			return err
		}
		d, err := os.Open(dir)
		if err != nil {
			return err
		}
		if err := errors.Join(os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "file")), d.Sync()); err != nil {
			return err
		}
		mark("replaced")
		return nil
	})
	for c := range r.Cuts(t) {
		if len(c.Marks) == 0 || !c.PowerFailed {
			continue
		}
		if b, err := os.ReadFile(filepath.Join(c.Store(t), "file")); err != nil || len(b) != 0 {
			t.Errorf("%v: %q, %v", c, b, err)
		}
		return
	}
	t.Error("no cut after the mark")
}
