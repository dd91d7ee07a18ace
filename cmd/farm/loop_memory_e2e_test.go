package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// The worker offers 100 MiB. Its GOMEMLIMIT leaves 16 MiB for its cache, and 32 MiB for working
// copies in its own process.
func TestStoreIntervalsOnASmallWorker(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	c, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Nodes: 1,
		Env: []string{farmEnv + "=1", "GOMEMLIMIT=64MiB"}, Args: []string{"--slots", "2", "--memory", "100MiB"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	t.Run("cells", func(t *testing.T) { loopFarm{t, dir}.runsLargeCells("vm", 7, "") })
	t.Run("methods", func(t *testing.T) { loopFarm{t, dir}.runsLargeMethods() })
	t.Run("beyond the offer", func(t *testing.T) {
		loopFarm{t, dir}.runsLargeCells("vm", 12, "its loops have 60 MiB of variables, but its --memory of 100 MiB permits stretches up to 45 MiB")
	})
	t.Run("beyond the own memory", func(t *testing.T) {
		loopFarm{t, dir}.runsLargeCells("yaegi", 7, "its own process has 35 MiB of unstored variables, but its GOMEMLIMIT permits 32 MiB")
	})
}

// runsLargeCells runs a loop in five namespaces of so many MiB.
func (f loopFarm) runsLargeCells(engine string, mib int, shortage string) {
	id := fmt.Sprint(engine, mib, "n")
	group := id + "{0..4}"
	f.want(0, "", "", "exec", "--engine", engine, group, fmt.Sprintf("grid := make([]byte, %d<<20)", mib))
	f.want(0, inEach(id, 4), shortage, "exec", "--id", id, "--rounds", "4", "--store-every", "1h", group, "grid[0]++; int(grid[0])")
	f.wantNoLoss(id, shortage)
	f.want(0, inEach(id, 4), "", "exec", group, "int(grid[0])")
}

func (f loopFarm) runsLargeMethods() {
	ring, err := filepath.Abs("testdata/ring")
	if err != nil {
		f.Fatal(err)
	}
	f.want(0, inEach("m", 4), "", "submit", "--id", "m", "--rounds", "4", "--store-every", "1h", "--ns", "m{0..4}", "--call", "Grid.Step", ring)
	f.wantNoLoss("m", "")
	f.want(0, inEach("m", 4), "", "exec", "m{0..4}", "int(Cells[0])")
}

func (f loopFarm) wantNoLoss(id, shortage string) {
	f.Helper()
	shown := f.want(0, shortage, "", "task", "show", id)
	if strings.Contains(shown, "losses") || (shortage == "" && strings.Contains(shown, "because")) {
		f.Errorf("the loop has not kept its stretch:\n%s", shown)
	}
}
