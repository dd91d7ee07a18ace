package catalog

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// folder has notebooks and their catalog.
type folder struct {
	*testing.T
	dir string
	c   *Catalog
}

func newFolder(t *testing.T) folder {
	f := folder{t, filepath.Join(t.TempDir(), "home", "work"), In(t.TempDir(), "ada")} // search stays in the temporary folder
	f.check(os.MkdirAll(f.dir, 0o700))
	return f
}

func (f folder) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f folder) path(name string) string { return filepath.Join(f.dir, name) }

// put replaces a notebook by a new file. Each cell is "ID:source".
func (f folder) put(name string, cells ...string) {
	var list []string
	for _, cell := range cells {
		id, source, _ := strings.Cut(cell, ":")
		list = append(list, fmt.Sprintf(`{"id": %q, "source": %q}`, id, source))
	}
	f.remove(name)
	f.check(os.WriteFile(f.path(name), []byte(`{"cells": [`+strings.Join(list, ",")+`]}`), 0o600))
}

// remove moves a file to the trash, so that no new file gets its inode.
func (f folder) remove(name string) {
	if _, err := os.Stat(f.path(name)); err == nil {
		f.check(os.Rename(f.path(name), f.path("."+rand.Text())))
	}
}

func (f folder) open(name string) *Notebook {
	n, err := f.c.Open(f.path(name), rand.Text(), Naming{ByPath: name, Stem: "new"})
	f.check(err)
	return n
}

// visit opens and closes a notebook, and returns its name.
func (f folder) visit(name string) string {
	n := f.open(name)
	f.check(n.Close(false))
	return n.Name()
}

func TestRecognition(t *testing.T) {
	cells := []string{"aaaaaaaa:x := 1", "bbbbbbbb:y := 2"}
	for name, c := range map[string]struct {
		change func(folder)
		opened string
		same   bool
	}{
		"moved to another disk":     {func(f folder) { f.put("b.ipynb", cells...); f.remove("a.ipynb") }, "b.ipynb", true},
		"new IDs":                   {func(f folder) { f.put("a.ipynb", "0:x := 1", "1:y := 2") }, "a.ipynb", true},
		"new texts":                 {func(f folder) { f.put("a.ipynb", "aaaaaaaa:z := 3") }, "a.ipynb", true},
		"blank in its place":        {func(f folder) { f.put("a.ipynb") }, "a.ipynb", false},
		"another in its place":      {func(f folder) { f.put("a.ipynb", "cccccccc:x := 1", "dddddddd:z := 3") }, "a.ipynb", false},
		"equal IDs, other texts":    {func(f folder) { f.put("b.ipynb", "aaaaaaaa:z := 3"); f.remove("a.ipynb") }, "b.ipynb", false},
		"copy":                      {func(f folder) { f.put("b.ipynb", cells...) }, "b.ipynb", false},
		"copy of a replaced file":   {func(f folder) { f.put("a.ipynb", cells...); f.put("b.ipynb", cells...) }, "b.ipynb", false},
		"replaced beside its copy":  {func(f folder) { f.put("b.ipynb", cells...); f.put("a.ipynb", cells...) }, "a.ipynb", true},
		"copy in its earlier place": {func(f folder) { f.check(os.Rename(f.path("a.ipynb"), f.path("b.ipynb"))); f.put("a.ipynb", cells...) }, "a.ipynb", false},
		"copy of an open notebook": {func(f folder) {
			n := f.open("a.ipynb")
			f.Cleanup(func() { n.Close(false) })
			f.put("b.ipynb", cells...)
			f.remove("a.ipynb")
		}, "b.ipynb", false},
		"copy that is older than the last save": {func(f folder) {
			f.put("b.ipynb", cells...)
			if stampOf(f.path("b.ipynb")).Born == 0 {
				f.Skip("the file system has no times of birth")
			}
			later := time.Now().Add(time.Hour)
			f.check(os.Chtimes(f.path("a.ipynb"), later, later))
			f.visit("a.ipynb")
			f.remove("a.ipynb")
		}, "b.ipynb", false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t)
			f.put("a.ipynb", cells...)
			first := f.visit("a.ipynb")
			c.change(f)
			if second := f.visit(c.opened); (second == first) != c.same {
				t.Errorf("the names are %s and %s", first, second)
			}
		})
	}
}

func TestNextCopyGetsNothingFromADeletedOne(t *testing.T) {
	f := newFolder(t)
	f.put("a.ipynb", "aaaaaaaa:x := 1")
	f.put("a-Copy1.ipynb", "aaaaaaaa:x := 1")
	first := f.visit("a-Copy1.ipynb")
	f.put("a-Copy1.ipynb", "aaaaaaaa:x := 1")
	if f.visit("a-Copy1.ipynb") == first {
		t.Error("both copies have the name", first)
	}
}

func TestReusedInodeWithoutATimeOfBirth(t *testing.T) {
	old := &file{Path: "a", stamp: stamp{identity: identity{Inode: 1}}, IDs: []string{"i"}, Sources: []string{"s"}}
	renamed, blank := *old, file{Path: "a", stamp: old.stamp, parsed: true}
	renamed.Path = "b"
	if !renamed.isSameAs(old) || blank.isSameAs(old) {
		t.Errorf("a renamed file is the same: %v; a new one: %v", renamed.isSameAs(old), blank.isSameAs(old))
	}
}

func TestDamagedIndexIsReported(t *testing.T) {
	f := newFolder(t)
	for _, content := range []string{"{", `{"entries": [null]}`} {
		f.check(os.WriteFile(filepath.Join(f.c.dir, "index-ada.json"), []byte(content), 0o600))
		if _, err := f.c.Open(f.path("a.ipynb"), "k", Naming{}); err == nil || !strings.Contains(err.Error(), "remove it") {
			t.Errorf("%s: %v", content, err)
		}
	}
}
