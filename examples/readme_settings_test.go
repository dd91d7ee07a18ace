package examples

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// showSettings prints the log store of each node in .farm, and then the engine of a private cell.
// Only yaegi lacks the package encoding/xml.
const showSettings = `cat .farm/n?/raft/log-store
ls .farm/n?/raft/raft.db | wc -l
farm submit -c 'import "encoding/xml"; xml.Header' 2>&1 | grep -o -m 1 'engine yaegi'
`

const wantedSettings = "boltdb\nboltdb\nboltdb\n3\nengine yaegi\n"

// TestReadmeOnYaegiAndBoltDB runs all commands of the README with the variables that it exports for
// yaegi and raft-boltdb.
func TestReadmeOnYaegiAndBoltDB(t *testing.T) {
	tier.Nightly(t)
	bin := t.TempDir()
	binary, err := localfarm.Build(bin)
	if err != nil {
		t.Fatal(err)
	}
	page := blocks(t, readme)
	exportSettings(t, page)
	t.Run("first command", func(t *testing.T) {
		dir := runFirstCommand(t, binary)
		runBlocks(t, readme, []block{
			{info: "sh", text: "(cd " + dir + "; unset FARM_ADDR\n" + showSettings + "farm ns list -o '{{.name}} {{.engine}}')\n"},
			{info: "text", text: wantedSettings + "total yaegi\n"},
		}, bin)
	})
	t.Run("on a running farm", func(t *testing.T) {
		runBlocks(t, readme, append(page,
			block{info: "sh", text: showSettings + "farm ns list -o '{{.engine}}' 'c{0..2}'\n"},
			block{info: "text", text: wantedSettings + "yaegi\nyaegi\nyaegi\n"},
		), bin)
	})
}

// exportSettings sets the variables that the README's block with FARM_ENGINE exports.
func exportSettings(t *testing.T, page []block) {
	t.Helper()
	i := slices.IndexFunc(page, func(b block) bool { return strings.Contains(b.text, "export FARM_ENGINE=") })
	if i < 0 {
		t.Fatal("the README does not export FARM_ENGINE")
	}
	for line := range strings.Lines(page[i].text) {
		if setting, ok := strings.CutPrefix(line, "export "); ok {
			name, value, _ := strings.Cut(strings.Fields(setting)[0], "=")
			t.Setenv(name, value)
		}
	}
}
