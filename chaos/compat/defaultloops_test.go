package compat

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// A new loop stores at intervals without a flag, which the last release does not know. The test
// TestEffectsOfLoopsOnAWorkerOfTheLastRelease in cmd/farm has the timers, requests and failures of
// such loops.

// fastRingSource is like ringSource. It sleeps only for nap milliseconds, and fails in the round
// bad.
var fastRingSource = strings.Replace(ringSource, "time.Sleep(100 * time.Millisecond)",
	`time.Sleep(time.Duration(nap) * time.Millisecond); if farm.Round() == bad { panic("broken") }`, 1) + "\nvar nap, bad int"

const (
	endlessRounds = 1_000_000
	// countedRounds is the number of rounds whose log entries show how a loop stores.
	countedRounds = 200
)

func TestLoopsAcrossReleases(t *testing.T) {
	tier.Gate(t)
	needConfinement(t)
	m := startMixed(t)
	var loops []oldLoop
	for _, state := range []tasks.State{tasks.Running, tasks.Cancelled, tasks.Failed} {
		loops = append(loops,
			oldLoop{id: fmt.Sprint(state, "-plain"), state: state},
			oldLoop{id: fmt.Sprint(state, "-hourly"), state: state, flags: args{"--store-every", "1h"}})
	}
	for _, l := range loops {
		l.begin(m)
	}
	for i := range m.builds {
		m.upgrade(i)
	}
	m.awaitNewestLevel()
	for _, l := range loops {
		l.continueAndStop(m)
	}
	for _, l := range loops {
		l.checkWay(m)
	}
	m.checkClientOfTheRelease()
	m.checkJoiningWorkerOfTheRelease()
	m.compare()
	m.replay()
}

// oldLoop is a loop that the last release begins, and leaves in a state.
type oldLoop struct {
	id    string
	state tasks.State
	flags args
}

func (l oldLoop) begin(m *mixed) {
	m.output(m.old, "exec", l.id+"{0..2}", fastRingSource)
	m.output(m.old, "set", l.id+"{0..2}", "nap", "50")
	if l.state == tasks.Failed {
		m.output(m.old, "set", l.id+"1", "bad", "4")
	}
	m.output(m.old, loopCommand(l.id, endlessRounds, append(args{"--detach"}, l.flags...)...)...)
	switch l.state {
	case tasks.Failed:
		m.until("loop "+l.id+" does not fail", func() bool { return m.loop(l.id).State == tasks.Failed })
	case tasks.Cancelled:
		m.awaitRounds(l.id)
		m.stopRing(l.id)
	default:
		m.awaitRounds(l.id)
	}
}

func (l oldLoop) continueAndStop(m *mixed) {
	if state := m.loop(l.id).State; state != l.state {
		m.t.Errorf("after the upgrade, loop %s is %s", l.id, state)
	}
	if l.state == tasks.Failed {
		m.output(current, "set", l.id+"1", "bad", "0")
	}
	if l.state != tasks.Running {
		m.output(current, "task", "retry", l.id)
	}
	m.awaitRounds(l.id)
	m.stopRing(l.id)
}

// checkWay repeats the command of the loop with this version. Only the flag keeps its rounds out of
// the log.
func (l oldLoop) checkWay(m *mixed) {
	m.output(current, "set", l.id+"{0..2}", "nap", "0")
	m.runRing(current, l.id, m.loop(l.id).Done+countedRounds, l.flags == nil, append(args{"--resume", "{}"}, l.flags...)...)
}

func (m *mixed) loop(id string) *tasks.Loop {
	m.t.Helper()
	loop, err := m.Loop(m.ctx, id)
	m.must(err)
	return loop
}

// awaitRounds waits until a loop has run some further rounds, which need not be stored.
func (m *mixed) awaitRounds(id string) {
	m.t.Helper()
	round := func() int {
		loop := m.loop(id)
		if loop.State.Final() {
			m.t.Fatalf("loop %s has ended early: %+v", id, loop)
		}
		return max(loop.Done, loop.RunningRound)
	}
	before := round()
	m.until("loop "+id+" does not advance", func() bool { return round() > before+4 })
}

// stopRing stops a loop, and checks its values.
func (m *mixed) stopRing(id string) {
	m.t.Helper()
	_, err := m.StopLoop(m.ctx, id)
	m.must(err)
	m.until("loop "+id+" does not stop", func() bool { return m.loop(id).State == tasks.Cancelled })
	m.checkRing(id, m.loop(id).Done)
}

func (m *mixed) checkRing(id string, rounds int) {
	m.t.Helper()
	values := hasRounds("the values of loop "+id, rounds, id)
	m.expectOutput(values.what, m.output(m.old, values.command...), values.want)
}

// runRing runs the last countedRounds of a loop. An ordinary round needs a log entry or more for
// each superstep.
func (m *mixed) runRing(binary, id string, rounds int, isOrdinary bool, flags ...string) {
	m.t.Helper()
	before := m.logEntries()
	m.output(binary, loopCommand(id, rounds, flags...)...)
	entries := m.logEntries() - before
	m.note("%d rounds of loop %s have needed %d log entries", countedRounds, id, entries)
	if (entries > countedRounds) != isOrdinary {
		m.t.Errorf("loop %s has needed %d log entries for %d rounds; are they to be ordinary ones? %t", id, entries, countedRounds, isOrdinary)
	}
	m.checkRing(id, rounds)
}

func (m *mixed) logEntries() (entries uint64) {
	s, err := m.Status(m.ctx)
	m.must(err)
	for _, n := range s.Nodes {
		entries = max(entries, n.Applied)
	}
	return entries
}

// checkClientOfTheRelease lets the old command start, watch, stop, extend and resume loops without
// the flag.
func (m *mixed) checkClientOfTheRelease() {
	m.output(m.old, "exec", "fresh{0..2}", fastRingSource)
	m.runRing(m.old, "fresh", countedRounds, false)
	m.runRing(m.old, "fresh", 2*countedRounds, false)

	const bad = 2*countedRounds + 9
	m.output(m.old, "set", "fresh1", "bad", strconv.Itoa(bad))
	said, err := m.command(m.old, loopCommand("fresh", endlessRounds, "--resume", "{}")...)
	if err == nil || !strings.Contains(said, "broken") || !strings.Contains(said, fmt.Sprint("has failed in round ", bad)) {
		m.t.Errorf("the failure of a loop: %v\n%s", err, said)
	}
	m.checkRing("fresh", bad-1)
	m.output(m.old, "set", "fresh1", "bad", "0")
	m.runRing(m.old, "fresh", bad+countedRounds, false, "--resume", "{}")

	m.output(current, loopCommand("fresh", endlessRounds, "--detach")...)
	m.awaitRounds("fresh")
	m.expectOutput("the state of a loop", m.output(m.old, "task", "show", "-o", "{{.state}}", "fresh"), "running")
	m.output(m.old, "task", "cancel", "fresh")
	said, _ = m.command(m.old, "task", "wait", "fresh") // it fails for a stopped loop
	if !strings.Contains(said, "it was stopped") {
		m.t.Errorf("the wait for a stopped loop: %s", said)
	}
	m.checkRing("fresh", m.loop("fresh").Done)
}

// checkJoiningWorkerOfTheRelease moves a running loop from a worker of this version to an old one,
// by way of both.
func (m *mixed) checkJoiningWorkerOfTheRelease() {
	holders := func() []string {
		return strings.Fields(m.output(current, "ns", "list", "-o", "{{.worker}}", "moving*"))
	}
	m.join(side{"new", current})
	m.output(current, "exec", "moving{0..2}", fastRingSource)
	m.output(current, "set", "moving{0..2}", "nap", "10")
	m.output(current, loopCommand("moving", endlessRounds, "--detach", "--label", "machine=yes")...)
	m.awaitRounds("moving")

	m.join(side{"old", m.old})
	m.until("the loop does not use the old worker", func() bool { return slices.Contains(holders(), "old") })
	m.awaitRounds("moving")

	m.output(current, "worker", "drain", "new")
	m.awaitRounds("moving")
	m.stopRing("moving")
	if loop := m.loop("moving"); loop.Losses > 0 {
		m.t.Errorf("the loop has lost rounds: %s", loop.LastLoss)
	}
}
