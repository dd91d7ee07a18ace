package bundle

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// The files of a reused result stay only if all of them are as the bundle would make them.
func TestReusedFilesStay(t *testing.T) {
	from := t.TempDir()
	for i, name := range []string{"data", "index"} {
		path := filepath.Join(from, name)
		must(t, os.WriteFile(path, []byte(name), 0o600), os.Chtimes(path, time.Time{}, time.Unix(1e9+int64(i), 0)))
	}
	bundle := packed(t, ScanWithAttributes, from)
	for name, c := range map[string]struct {
		change        func(data string) error
		reused, stays bool
	}{
		"unchanged": {func(string) error { return nil }, true, true},
		"computed":  {func(string) error { return nil }, false, false},
		"removed":   {os.Remove, true, false},
		"mode":      {func(data string) error { return os.Chmod(data, 0o400) }, true, false},
		"order":     {func(data string) error { return os.Chtimes(data, time.Time{}, time.Now().Add(time.Hour)) }, true, false},
		"content": {func(data string) error {
			must(t, os.WriteFile(data, []byte("DATA"), 0o600))
			return os.Chtimes(data, time.Time{}, time.Unix(1e9, 0))
		}, true, false},
	} {
		to := t.TempDir()
		write := func(o Origin) os.FileInfo {
			r, err := NewReader(bytes.NewReader(bundle))
			must(t, err)
			d, err := OpenOutDir(to)
			must(t, err)
			d.Overwrite = true
			must(t, d.Write(o, r), d.Close())
			info, err := os.Stat(filepath.Join(to, "index"))
			must(t, err)
			return info
		}
		first := write(Origin{})
		must(t, c.change(filepath.Join(to, "data")))
		if second := write(Origin{Reused: c.reused}); os.SameFile(first, second) != c.stays {
			t.Errorf("%s: the index has stayed: %v", name, !c.stays)
		}
		if entries, err := os.ReadDir(to); err != nil || len(entries) != 2 || !bytes.Equal(packed(t, Scan, to), packed(t, Scan, from)) {
			t.Errorf("%s: the folder has %v, %v", name, entries, err)
		}
	}
}

// The next job of a pipeline compares the order of these times, so it must not depend on the steps
// of a clock.
func TestLaterBundlesAreNewer(t *testing.T) {
	const bundles = 50
	to := t.TempDir()
	d, err := OpenOutDir(to)
	must(t, err)
	for i := range bundles {
		l, err := Scan(Source{Name: strconv.Itoa(i)})
		must(t, err)
		var b bytes.Buffer
		_, err = l.WriteTo(&b)
		must(t, err)
		r, err := NewReader(&b)
		must(t, err)
		must(t, d.Write(Origin{}, r))
	}
	must(t, d.Close())
	var last time.Time
	for i := range bundles {
		info, err := os.Stat(filepath.Join(to, strconv.Itoa(i)))
		must(t, err)
		if info.ModTime().Nanosecond() == 0 {
			t.Skip("the file system records only whole seconds")
		}
		if !info.ModTime().After(last) {
			t.Fatalf("file %d has the time %v, and the one before it %v", i, info.ModTime(), last)
		}
		last = info.ModTime()
	}
}
