package released

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func archive(t *testing.T, entries ...tar.Header) *bytes.Buffer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		content := []byte(nil)
		if h.Typeflag == tar.TypeReg {
			content = []byte("content of " + h.Name)
		}
		h.Size, h.Mode = int64(len(content)), 0o600
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

func TestExtract(t *testing.T) {
	dir := t.TempDir()
	err := Untar(archive(t, tar.Header{Name: "empty/", Typeflag: tar.TypeDir}, tar.Header{Name: "a/b.txt", Typeflag: tar.TypeReg},
		tar.Header{Name: "link", Linkname: "/etc/passwd", Typeflag: tar.TypeSymlink}), dir)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "a", "b.txt")); err != nil || string(b) != "content of a/b.txt" {
		t.Errorf("a/b.txt holds %q, %v", b, err)
	}
	if s, err := os.Stat(filepath.Join(dir, "empty")); err != nil || !s.IsDir() {
		t.Errorf("the empty folder is missing: %v", err)
	}
	if _, err := os.Lstat(filepath.Join(dir, "link")); err == nil {
		t.Error("a symbolic link was written")
	}
}

func TestExtractRefusesNamesOutsideOfTheFolder(t *testing.T) {
	dir := t.TempDir()
	if err := Untar(archive(t, tar.Header{Name: "../outside", Typeflag: tar.TypeReg}), filepath.Join(dir, "in")); err == nil {
		t.Error("../outside was accepted")
	}
	if _, err := os.Stat(filepath.Join(dir, "outside")); err == nil {
		t.Error("../outside was written")
	}
}
