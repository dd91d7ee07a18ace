package main

import (
	"encoding/hex"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/chunk/transfer"
	"farm/internal/testutil/tier"
)

// writeNoise writes a JSON string of several chunks, and returns it.
func (u user) writeNoise(name string) string {
	u.t.Helper()
	b := make([]byte, 800<<10)
	_, _ = rand.NewChaCha8([32]byte{name[0]}).Read(b)
	text := `"` + hex.EncodeToString(b) + `"`
	if err := os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o600); err != nil {
		u.t.Fatal(err)
	}
	return text
}

// spoilChunks calls spoil for the file of each chunk in the user's local farm.
func (u user) spoilChunks(spoil func(path string) error) {
	u.t.Helper()
	paths, err := filepath.Glob(filepath.Join(u.dir, localDir, "n?", "chunks", "*"))
	if err != nil || len(paths) == 0 {
		u.t.Fatalf("the farm has no chunks: %v", err)
	}
	for _, path := range paths {
		if err := spoil(path); err != nil {
			u.t.Fatal(err)
		}
	}
}

// Each command starts the local farm again, so no node remembers a loss.
func TestSettingAgainRepairs(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	u := newUser(t)
	text := u.writeNoise("value.json")
	wantValue := func() {
		t.Helper()
		if u.want(0, "", "get", "monday", "x") != text {
			t.Fatal("the value has changed")
		}
	}
	u.want(0, "", "set", "--in", "value.json", "monday", "x")
	if stored := chunkBytes(t, u.dir); stored > int64(len(text)) {
		t.Errorf("the stopped farm keeps %d bytes for a value of %d", stored, len(text))
	}
	u.spoilChunks(os.Remove)
	u.want(exitFailed, transfer.LostRemedy, "get", "monday", "x")
	u.want(exitFailed, transfer.LostRemedy, "submit", "--ns", "monday", "-c", "len(x)")
	u.want(exitFailed, transfer.LostRemedy, "submit", "-c", "import \"ns/monday\"\nlen(monday.x)")
	u.want(exitFailed, transfer.LostRemedy, "verify", filepath.Join(localDir, "n1"))
	u.want(0, "they belong to namespace monday", "status")
	u.want(0, "", "set", "--in", "value.json", "tuesday", "x")
	wantValue()

	overwrite := func(path string) error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(path, make([]byte, len(b)), 0o600)
	}
	u.spoilChunks(overwrite) // nothing reads the files before the value is sent again
	u.want(0, "", "set", "--in", "value.json", "wednesday", "x")
	wantValue()

	u.spoilChunks(overwrite)
	u.want(exitFailed, transfer.LostRemedy, "get", "monday", "x")
	u.want(0, "", "set", "--in", "value.json", "monday", "x")
	wantValue()
	if status := u.want(0, "", "status"); strings.Contains(status, "chunks") {
		t.Errorf("the problem remains:\n%s", status)
	}
}

func TestRunningAgainRepairs(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u := newUser(t)
	want := u.writeNoise("shared") + u.writeNoise("input")
	run := func(flags ...string) {
		t.Helper()
		args := append(append([]string{"run", "--file", "shared", "--files", "input"}, flags...), "--", "sh", "-c", "cat shared $0 >both", "{}")
		u.want(0, "", args...)
	}
	wantFile := func(dir string) {
		t.Helper()
		if !fileHas(filepath.Join(u.dir, dir, "both"), []byte(want)) {
			t.Fatalf("%s lacks the created file", dir)
		}
	}
	run("--id", "first", "--out-dir", "a")
	u.want(0, "", "queue", "pause", "later")
	run("--id", "waiting", "--queue", "later", "--detach")
	u.spoilChunks(os.Remove)
	u.want(exitFailed, transfer.LostRemedy, "job", "results", "--out-dir", "b", "first")
	u.want(0, "", "queue", "resume", "later")
	u.want(exitFailed, transfer.LostRemedy, "job", "results", "waiting")

	run("--reuse", "--out-dir", "c")
	wantFile("c")
	u.want(0, "", "job", "results", "--out-dir", "d", "first")
	wantFile("d")
	u.want(0, "", "job", "retry", "waiting")
	u.want(0, "", "job", "results", "waiting")
}
