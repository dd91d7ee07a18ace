package program_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestCheckpointsIncludeFiles(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	// The task fails after four frames, and its retry continues with their files.
	info := u.run(tasks.Task{Call: "Render", Inputs: encode(5), Retries: 1, Backoff: -1, KeepFiles: true})
	if info.Err() == nil {
		t.Fatal("the task has succeeded with two attempts")
	}
	_, err := u.Retry(t.Context(), info.ID)
	u.must(err)
	_, err = u.Wait(t.Context(), info.ID)
	u.must(err)
	dir := t.TempDir()
	u.must(u.SaveFiles(t.Context(), info.ID, dir))
	want := map[string]string{"log": "01234"}
	for i := range 5 {
		want[fmt.Sprint("frames/", i)] = strings.Repeat(fmt.Sprint(i), 100_000)
	}
	for name, content := range want {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != content {
			t.Errorf("%s has %d bytes, %.20q: %v", name, len(got), got, err)
		}
	}
	// Each input has its own files, also if the task does not keep them.
	if got := u.texts(tasks.Task{Call: "Render", Inputs: encode(3, 1, 4), Retries: 2, Backoff: -1}); !slices.Equal(got, []string{"012", "0", "0123"}) {
		t.Error(got)
	}
}
