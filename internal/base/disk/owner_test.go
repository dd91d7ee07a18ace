package disk

import (
	"errors"
	"os"
	"testing"

	"farm/internal/testutil/tier"
)

func TestGiveChangesOnlyTheSelectedFiles(t *testing.T) {
	tier.Nightly(t)
	tier.NeedRoot(t)
	t.Chdir(t.TempDir())
	err := errors.Join(os.MkdirAll("data/raft/wal", 0o700), os.Mkdir("outside", 0o700))
	for _, name := range []string{"data/raft/wal/segment", "data/raft/foreign", "data/notes", "outside/a", "outside/b"} {
		err = errors.Join(err, os.WriteFile(name, nil, 0o600))
	}
	if err := errors.Join(err, os.Chown("data", 1001, 1002), os.Chown("data/raft/foreign", 7, 8), os.Link("outside/a", "data/raft/hard"),
		os.Symlink("../../outside", "data/raft/folder"), os.Symlink("../notes", "data/raft/soft"),
		OwnerOf("missing", "outside", "data").Give("data", func(name string) bool { return name == "raft" })); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]Owner{
		"data/raft": {1001, 1002}, "data/raft/wal/segment": {1001, 1002}, "data/raft/foreign": {7, 8},
		"data/notes": {}, "outside": {}, "outside/a": {}, "outside/b": {},
	} {
		if got := OwnerOf(name); got != want {
			t.Errorf("%s belongs to %v, want %v", name, got, want)
		}
	}
}
