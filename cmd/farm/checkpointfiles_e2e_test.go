package main

import (
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/credential"
	"farm/internal/testutil/tier"
)

const programWithParts = `package parts

import (
	"farm"
	"os"
	"strings"
	"time"
)

func Write(n int) error {
	found, err := farm.LoadCheckpoint(new(int))
	if err != nil || found {
		os.WriteFile("second", []byte("end"), 0o666)
		return err
	}
	os.WriteFile("first", []byte(strings.Repeat("part", n)), 0o666)
	if err := farm.SaveCheckpoint(1); err != nil {
		return err
	}
	time.Sleep(time.Hour)
	return nil
}
`

// A worker machine gets only the chunks of its tasks, so these must include those of their
// checkpoints.
func TestFilesOfACheckpointOutliveTheirWorker(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	farm := startFarm(t, t.TempDir())
	admin := newUser(t, "FARM_ADDR="+farm.Addrs()[0], "FARM_TOKEN="+farm.Token())
	writeTree(t, admin.dir, map[string]string{"parts/parts.go": programWithParts})
	token := admin.want(0, "", "token", "create", "--worker")
	start := func() *runningWorker {
		return startWorker(t, credential.ConfigVariable+"="+t.TempDir(),
			"--join", farm.Addrs()[0], "--token", token, "--label", "w=1", "--allow", "programs", "--work-dir", t.TempDir())
	}
	first := start()
	admin.want(0, "", strings.Fields("map --id parts --detach --keep-files --label w=1 --call Write --grid n=1000000 parts")...)
	await(t, "the checkpoint", func() bool { return strings.Contains(admin.want(0, "", "task", "show", "parts.0"), "checkpoint") })
	if err := first.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	start()
	admin.want(0, "wrote 2 files", "job", "results", "--out-dir", "out", "parts")
	wantFile(t, filepath.Join(admin.dir, "out/first"), strings.Repeat("part", 1_000_000))
	wantFile(t, filepath.Join(admin.dir, "out/second"), "end")
}
