package bundle

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
)

// layerOf packs files with their texts. A name that ends with a slash is an empty folder.
func layerOf(t *testing.T, files map[string]string) Layer {
	var index Index
	for _, name := range slices.SortedFunc(maps.Keys(files), Compare) {
		e := Entry{Name: name, Size: int64(len(files[name]))}
		if folder, isFolder := strings.CutSuffix(name, "/"); isFolder {
			e = Entry{Name: folder, Kind: Folder}
		}
		if err := index.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	var b bytes.Buffer
	_, err := index.Write(&b, func(i int, w io.Writer) error {
		_, err := io.WriteString(w, files[index.entries[i].Name])
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return Layer{index.Entries(), io.NewSectionReader(bytes.NewReader(b.Bytes()), 0, int64(b.Len()))}
}

func TestOverlayHasTheLastFileOfEachName(t *testing.T) {
	type files = map[string]string
	long := strings.Repeat("0123456789", 999)
	got, err := Overlay([]Layer{
		layerOf(t, files{"a": "old", "c": long, "d/": "", "e/": ""}),
		layerOf(t, files{"a": "newer", "b": "", "d/x": "x"}),
	})
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(got.Bundle)
	want, _ := io.ReadAll(layerOf(t, files{"a": "newer", "b": "", "c": long, "d/x": "x", "e/": ""}).Bundle)
	if err != nil || !bytes.Equal(content, want) {
		t.Errorf("the bundle has the entries %v (%v), and not the expected bytes", got.Entries, err)
	}
	if _, err := Overlay([]Layer{layerOf(t, files{"a": "file"}), layerOf(t, files{"a/x": "x"})}); err == nil {
		t.Error("a file is a folder too")
	}
}
