package sandbox

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestGrants(t *testing.T) {
	dir := realPath(t.TempDir())
	data, link := filepath.Join(dir, "a=b,c"), filepath.Join(dir, "link")
	if os.Mkdir(data, 0o700) != nil || os.Symlink(data, link) != nil {
		t.Fatal("cannot create the folders")
	}
	gs, err := ParseGrants([]string{"network", "write:data=" + link})
	if got := gs.Capabilities(); err != nil || !slices.Equal(got, []string{"grant:network", "grant:read:data", "grant:write:data"}) {
		t.Fatal(got, err)
	}
	if chosen, err := gs.Select([]string{"grant:read:data"}); err != nil || len(chosen) != 1 || !maps.Equal(chosen.Links(), map[string]string{"data": data}) {
		t.Error(chosen, err)
	}
	if _, err := gs.Select([]string{"grant:read:other"}); err == nil {
		t.Error("a task gets a grant that the worker lacks")
	}
	for private, apart := range map[string]bool{dir: false, data: false, link + "/later/key": false, data + "2": true} {
		if err := gs.CheckApart([]string{private}); (err == nil) != apart {
			t.Errorf("%s: %v", private, err)
		}
	}
	binary, _ := os.Executable()
	for access, apart := range map[string]bool{"read": true, "write": false} {
		if gs, _ := ParseGrants([]string{access + ":bin=" + filepath.Dir(binary)}); (gs.CheckApart(nil) == nil) != apart {
			t.Errorf("%s of the binary: %v", access, gs.CheckApart(nil))
		}
	}
	for text, want := range map[string]string{
		"read:data": "read:NAME=FOLDER", "read:data=": "read:NAME=FOLDER", "network=x": "invalid grant", "read:../x=" + dir: "invalid folder name",
		"read:x=" + dir + "/none": "no such file", "read:x=" + binary: "not a folder", "read:x=/ write:x=/": "two grants",
		strings.Repeat("network ", MaxGrants) + "network": "the limit is 32",
	} {
		if _, err := ParseGrants(strings.Split(text, " ")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestWorkRootBelongsToThisUser(t *testing.T) {
	root := WorkRoot(t.TempDir())
	if err := os.Symlink(t.TempDir(), root); err != nil {
		t.Fatal(err)
	}
	if err := MakeWorkRoot(root); err == nil || !strings.Contains(err.Error(), "--work-dir") {
		t.Error(err)
	}
}
