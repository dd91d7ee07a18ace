package replica

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/faketime"
)

// Nodes log their setup and warn before a disk is full. The restart of a node needs no action, so
// it causes no error.
func TestLogOfAFarm(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		file, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
		log := func() string { b, _ := os.ReadFile(file.Name()); return string(b) }
		c := newFakeCluster(t)
		for i := range c.cfg {
			c.cfg[i].Logger, c.cfg[i].Version = slog.New(slog.NewTextHandler(file, nil)), "v1.2.3"
		}
		c.cfg[1].fileSystem = func(string) (uint64, uint64, error) {
			return 768 << 20, largeDisk, nil // less than twice the space that a node needs
		}
		c.startAll()
		c.stop(0)
		for _, text := range []string{"failed to heartbeat", `level=WARN msg="the disk is getting full" node=n2`} {
			eventually(t, text, func() bool { return strings.Contains(log(), text) })
		}
		c.start(0)
		setup := "version=v1.2.3 api=" + c.cfg[0].Listen + " raft=" + c.cfg[0].Raft + " data=" + c.cfg[0].Data
		if got := log(); strings.Count(got, setup) != 2 || strings.Contains(got, "level=ERROR") {
			t.Errorf("the log must contain %q twice, and no error:\n%s", setup, got)
		}
	})
}
