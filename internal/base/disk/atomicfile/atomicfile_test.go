package atomicfile

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func write(t *testing.T, path, text string, commit bool) {
	t.Helper()
	f, err := Create(path, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Discard()
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	if commit {
		if err := f.Commit(); err != nil {
			t.Fatal(err)
		}
	}
}

func content(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func only(t *testing.T, dir string, want int) {
	t.Helper()
	if list, err := os.ReadDir(dir); err != nil || len(list) != want {
		t.Errorf("%s has %v, want %d files", dir, list, want)
	}
}

func TestAFileIsReplacedAsAWhole(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out")
	write(t, path, "never", false)
	only(t, dir, 0)
	write(t, path, "one", true)
	write(t, path, "two", false)
	if got := content(t, path); got != "one" {
		t.Errorf("%q after a file that was given up", got)
	}
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	write(t, path, "three", true)
	if st, err := os.Stat(path); err != nil || st.Mode() != 0o640 || content(t, path) != "three" {
		t.Errorf("%v, %v, %q", st.Mode(), err, content(t, path))
	}
	if b, err := io.ReadAll(reader); string(b) != "one" || err != nil {
		t.Errorf("whoever was reading gets %q, %v", b, err)
	}
	only(t, dir, 1)
}

func TestLinksStay(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	link, target := filepath.Join(dir, "link"), filepath.Join(other, "target")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"new", "again"} {
		write(t, link, text, true)
		if to, err := os.Readlink(link); err != nil || to != target || content(t, target) != text {
			t.Errorf("%q, %v, %q", to, err, content(t, target))
		}
	}
	second := filepath.Join(other, "second")
	if err := os.Link(target, second); err != nil {
		t.Fatal(err)
	}
	write(t, target, "both", true)
	if got := content(t, second); got != "both" {
		t.Errorf("the other name of the file has %q", got)
	}
	only(t, dir, 1)
	only(t, other, 2)
}

func TestPipesAreWrittenDirectly(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	got := make(chan string)
	go func() {
		b, _ := os.ReadFile(pipe)
		got <- string(b)
	}()
	write(t, pipe, "through", true)
	if s := <-got; s != "through" {
		t.Errorf("%q", s)
	}
	f, err := Create("/dev/null", 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if f.Replaces() {
		t.Error("a device is replaced")
	}
	f.Discard()
	for _, path := range []string{pipe, "/dev/null"} {
		if st, err := os.Lstat(path); err != nil || st.Mode().IsRegular() {
			t.Errorf("%s: %v", path, err)
		}
	}
	if _, err := Create(dir, 0o600); err == nil {
		t.Error("a folder can be written")
	}
	missing := filepath.Join(dir, "missing", "out")
	if _, err := Create(missing, 0o600); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("in a folder that is not there: %v", err)
	}
}

// A process that is killed leaves what its folder has while it writes.
func TestAnUnfinishedFileHasNoName(t *testing.T) {
	dir := t.TempDir()
	probe, ok := openUnnamed(filepath.Join(dir, "probe"), 0o600)
	if !ok {
		t.Skip("this file system has no files without a name")
	}
	defer probe.Close()
	f, err := Create(filepath.Join(dir, "out"), 0o666)
	if err != nil {
		t.Fatal(err)
	}
	only(t, dir, 0)
	if err := f.Commit(); err != nil {
		t.Fatal(err)
	}
	only(t, dir, 1)
}
