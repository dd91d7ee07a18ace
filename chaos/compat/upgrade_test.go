package compat

import (
	"strings"
	"testing"

	"farm/internal/released"
	"farm/internal/testutil/conform"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

// Three nodes of the last release are upgraded one by one, while its client and its worker keep
// working. Both versions compute the same state from the same log, whichever leads, and a node can
// go back until the last upgrade raises the feature level.
//
// This test fails if this version schedules differently from the release. Such a rule must wait for
// the open level, and its work belongs in worksOfTheOpenLevel.
func TestRollingUpgrade(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	m := startMixed(t)
	before, after := side{"old", m.old}, side{"new", current}
	m.join(before)
	m.join(after)
	load := startLoad(m)

	m.upgrade(newNode)
	m.lead(oldNode)
	load.advance()
	m.checkWork("first", after, before)
	m.runChangedWork("first", beforeTheUpgrade)
	m.checkLevelHeld()

	m.checkReturn(load)

	const middleNode = 1
	m.upgrade(middleNode)
	m.lead(newNode)
	load.advance()
	m.checkWork("second", before, after)
	m.runChangedWork("second", beforeTheUpgrade)
	m.checkLevelHeld()

	m.beginChangedWork("open")
	m.upgrade(oldNode)
	m.awaitNewestLevel()
	load.advance()
	m.finishChangedWork("open", acrossTheUpgrade)
	m.runChangedWork("last", afterTheUpgrade)
	m.checkWork("last", before, before)
	m.checkNoReturn()

	load.finish()
	m.replay()
}

// checkReturn checks that a node can go back to the release while the level has not risen. The
// release must recover the files of a killed node of this version.
func (m *mixed) checkReturn(load *load) {
	m.t.Helper()
	m.must(m.nodes.Kill(newNode))
	m.change(newNode, m.old, released.Last.Version)
	m.note("%s has gone back", m.describe(newNode))
	load.advance()
	m.upgrade(newNode)
}

// checkNoReturn checks that the release refuses the data of a node after the level has risen above
// its own, and leaves that data usable.
func (m *mixed) checkNoReturn() {
	m.t.Helper()
	m.must(m.nodes.Terminate(oldNode))
	out, err := m.command(m.old, "node", "--id", m.nodes.Nodes()[oldNode].ID, "--data", m.folder(oldNode), "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0")
	if err == nil || !strings.Contains(out, "written by a newer farm") {
		m.t.Fatalf("the release with the data of level %d: %v\n%s", record.NewestLevel, err, out)
	}
	m.must(m.nodes.Restart(m.ctx, oldNode))
}

// The library of this version, with its handlers, works with a node that is not upgraded yet.
func TestLibraryOnANodeOfTheRelease(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	conform.Run(t, startNodeOf(t, releaseBinary(t), t.TempDir(), nil, "--data", "data", "--slots", "4").addrs)
}
