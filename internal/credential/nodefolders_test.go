package credential

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

func TestMemosOfNodes(t *testing.T) {
	home := StoredPath(t.TempDir())
	t.Setenv(ConfigVariable, filepath.Join(home, "config"))
	at := func(names ...string) (paths []string) {
		for _, name := range names {
			paths = append(paths, filepath.Join(home, name))
		}
		return paths
	}
	start := func(cluster, data string, files ...string) {
		for _, path := range at(append(files, data+"/node.json", data+"/LOCK")...) {
			if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, nil, 0o600) != nil {
				t.Fatal("cannot create", path)
			}
		}
		if err := RegisterNode(cluster, at(data)[0], append(at("a.secret"), "", os.DevNull)); err != nil {
			t.Fatal(err)
		}
	}
	start("b", "b/n1", "b/nodes.json")
	start("c", "gone")
	start("a", "a1", "a.secret")
	if err := os.RemoveAll(at("gone")[0]); err != nil {
		t.Fatal(err)
	}
	var memos NodeMemos
	for _, c := range []struct {
		cluster string
		want    NodePaths
	}{
		{"a", NodePaths{at("a.secret", "a1"), at("b/n1", "b/running", "b/secret")}},
		{"b", NodePaths{at("b", "b/n1"), at("a.secret", "a1")}},
	} {
		if got := memos.Paths(c.cluster); !reflect.DeepEqual(got, c.want) {
			t.Errorf("farm %s has %v, want %v", c.cluster, got, c.want)
		}
	}
	start("a", "a2")
	if left := readMemos(at("config/" + memosFolder)[0]); len(left) != 3 {
		t.Errorf("the notes are %v", left)
	}
}
