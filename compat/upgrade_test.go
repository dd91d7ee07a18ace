package compat

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/dev/released"
	"farm/internal/work/feature"
	"farm/scheduler"
	"farm/tasks"
	"farm/tasks/taskstest/conform"
)

// needUpgrade and needLeader name tests of package conform for features that a release does not
// have. The first ones fail while any node runs the release, the second ones while the leader does.
var (
	needUpgrade = map[released.Release][]string{
		released.Level1: {"key of another input", "earlier attempts", "thousand watches", "checkpoint", "checkpoint limits", "inspected and removed job"},
		released.Level2: {"checkpoint", "checkpoint limits", "inspected and removed job"},
		released.Level3: {"inspected and removed job"},
	}
	// A leader before 0.3 can declare a worker lost between its registration and its session. The
	// worker then returns, but a drain in the meantime does not find it.
	needLeader = map[released.Release][]string{
		released.Level1: {"content", "states", "any bytes", "context", "last failure", "deadline exceeded", "drained worker"},
		released.Level2: {"drained worker"},
	}
)

// Both versions use the same namespace, and a task that waits during the upgrade continues afterwards.
func TestUpgradeKeepsWork(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level2)
	m.lead(oldNode)
	m.on(newNode, func() { m.expect("shop", "stock := 1; stock", "1") })
	m.on(oldNode, func() { m.expect("shop", "stock++; stock", "2") })
	order, err := m.Submit(m.ctx, tasks.Task{Namespace: "shop", Source: `import "farm"; farm.Wait(stock >= 5); stock -= 5`})
	m.must(err)
	for _, leader := range []int{newNode, oldNode} {
		m.lead(leader)
		m.checkNoCheckpoints()
		m.checkNoResources()
		m.checkNoLossLimits()
		m.checkNoJobLimits()
		m.checkNoNewOutputs()
		m.checkUsage(false)
		m.checkDuplicateSubtasks(false)
	}

	m.upgradeAll()
	m.checkCheckpoints()
	m.checkResources()
	m.checkJobLimits()
	m.checkUsage(true)
	m.checkDuplicateSubtasks(true)
	m.expect("shop", "stock += 4; stock", "6")
	_, err = order.Wait(m.ctx)
	m.must(err)
	m.expect("shop", "stock", "1")
	m.compare()
	m.replay()
}

// Nodes of a release and of this version compute the same state from the same log,
// whichever node is the leader. A farm can be upgraded node by node while it works, and a node can go back
// until the level rises. The farm can be secured as soon as all its nodes support that.
//
// This test fails if this version schedules differently from the release. Such a change
// must take effect only when all nodes support it.
func TestMixedVersions(t *testing.T) {
	upgradeUnderLoad(t, released.Last)
}

func TestMixedVersionsOfOlderReleases(t *testing.T) {
	for _, r := range olderReleases {
		t.Run(r.Version, func(t *testing.T) { upgradeUnderLoad(t, r) })
	}
}

func upgradeUnderLoad(t *testing.T, r released.Release) {
	m := startMixed(t, r)
	// A leader of 0.1 forgets to stop a task that is cancelled while its worker connects. So the
	// load begins when that leader has all workers.
	m.lead(oldNode)
	m.awaitWorkers()
	load := startLoad(m)

	for _, phase := range []struct {
		leader int
		except []string
	}{{oldNode, slices.Concat(needLeader[r], needUpgrade[r])}, {newNode, needUpgrade[r]}} {
		m.lead(phase.leader)
		m.note("%s leads", m.describe(phase.leader))
		m.checkBackup(phase.leader + 1)
		load.wholeWave()
		load.hold() // further waves would only repeat that one
		t.Run("handlers/led by "+m.builds[phase.leader], func(t *testing.T) { conform.RunExcept(t, phase.except, m.nodes.Addrs()...) })
		load.resume()
		if r.Level < scheduler.WorkerMachines {
			m.checkNoMachines()
		}
		if r.Level < scheduler.Transactions {
			m.checkNoTransactions(phase.leader == oldNode)
		} else {
			m.checkTransactions()
		}
		if !feature.StoreEvery.In(uint64(r.Level)) {
			m.checkNoStoreEvery()
		}
		load.compare()
	}
	m.passDays(load)
	load.nextWave()
	load.compare()

	m.checkReturn(load)

	for i := range newNode {
		m.checkLevelHeld()
		if r.Level < scheduler.Security {
			m.checkStaysOpen()
		}
		m.upgrade(i)
		m.note("%s is upgraded", m.nodes.Nodes()[i].ID)
		load.nextWave()
		load.compare()
	}
	m.awaitNewestLevel()
	if r.Level < scheduler.NewestLevel {
		load.compare() // so each node has applied the new level
		m.checkNoReturn()
	}
	m.checkTransactions()
	m.checkStoreEvery()
	load.nextWave()
	m.secure()
	load.nextWave()
	load.compare()

	load.finish()
	load.compare()
	m.replay()
}

// checkReturn checks that a node can go back to the release while the level has not risen. The release must
// recover the files of a killed node of this version.
func (m *mixed) checkReturn(load *load) {
	m.t.Helper()
	m.must(m.nodes.Kill(newNode))
	m.change(newNode, m.old, m.release.Version)
	m.note("%s has gone back", m.describe(newNode))
	load.nextWave()
	load.compare()
	m.upgrade(newNode)
}

// checkNoReturn checks that the release refuses the data of a node after the level has risen above its own, and
// leaves that data usable.
func (m *mixed) checkNoReturn() {
	m.t.Helper()
	m.must(m.nodes.Terminate(oldNode))
	out, err := m.command(m.old, "node", "--id", m.nodes.Nodes()[oldNode].ID, "--data", m.folder(oldNode), "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0")
	if err == nil || !strings.Contains(out, "written by a newer farm") {
		m.t.Fatalf("the release with the data of level %d: %v\n%s", scheduler.NewestLevel, err, out)
	}
	m.must(m.nodes.Restart(m.ctx, oldNode))
}
