package gobuild

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"time"

	"farm/internal/program/runtimesrc"
)

func TestCacheKeepsTheNewestEntries(t *testing.T) {
	c := cache{dir: t.TempDir(), maxBytes: 10}
	for name, hours := range map[string]int{"program-a": 1, "program-b": 2, "program-c": 3, "program-d": 4, "temp-new": 1, "temp-old": 25, "goroot-a": 1000} {
		tree{name: "12345"}.write(t, c.dir)
		at := time.Now().Add(-time.Duration(hours) * time.Hour)
		if err := os.Chtimes(filepath.Join(c.dir, name), at, at); err != nil {
			t.Fatal(err)
		}
	}
	c.trim()
	names, err := filepath.Glob(filepath.Join(c.dir, "*"))
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	if want := []string{"goroot-a", "program-a", "program-b", "program-c", "temp-new"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("the cache has %q, want %q (%v)", names, want, err)
	}
}

func TestDamagedGOROOTIsRepaired(t *testing.T) {
	c, tool := cache{dir: t.TempDir()}, &toolchain{GOROOT: tree{"VERSION": "", "src/fmt/a.go": ""}.write(t, t.TempDir())}
	root, err := c.goroot(tool, runtimesrc.Current, runtimePath)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(root, "src/farm/farm.go")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	tree{"farm.go": ""}.write(t, filepath.Dir(file))
	if again, err := c.goroot(tool, runtimesrc.Current, runtimePath); err != nil || again != root || readTree(t, root)[file] == "" {
		t.Errorf("got %s and %v, want %s with its files", again, err, root)
	}
}
