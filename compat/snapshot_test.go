package compat

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/base/sys/failpoint"
	"farm/internal/dev/released"
)

// Two nodes remain, and one needs a snapshot of many election timeouts. The release would begin it again and again.
// It is enough that either node runs this version.
func TestMixedMajorityOutlastsALongSnapshot(t *testing.T) {
	for name, nodes := range map[string]struct{ leader, lagging int }{
		"old leader":   {oldNode, newNode},
		"old follower": {newNode, oldNode},
	} {
		t.Run(name, func(t *testing.T) {
			slow := filepath.Join(t.TempDir(), "slow")
			t.Setenv(failpoint.Variable, "snapshot.receive:1:slow:"+slow)
			m := startMixed(t, released.Level6)
			// A busy machine can cost an old leader its term, and with it the snapshot.
			m.until("one snapshot was never enough", func() bool { return m.recoverWith(nodes.leader, nodes.lagging, slow) == 1 })
			m.compare()
		})
	}
}

// recoverWith lets two nodes form a majority, and returns the number of snapshots that the lagging one has needed.
// Snapshots are slow while the file slow exists.
func (m *mixed) recoverWith(leader, lagging int, slow string) int {
	const (
		values, valueBytes = 900, 100_000 // more than a log keeps; larger values would become files
		slowTime           = 5 * time.Second
	)
	third := len(m.builds) - leader - lagging
	m.must(m.nodes.Kill(lagging))
	value := make([]byte, valueBytes)
	for i := range values {
		rand.Read(value)
		m.must(m.Namespace(fmt.Sprint("ballast", i)).Set(m.ctx, "value", value))
	}
	m.must(m.nodes.Terminate(leader))
	m.must(m.nodes.Kill(third))
	m.must(m.nodes.Restart(m.ctx, leader)) // it cuts its log at the start

	before := m.snapshotsOf(lagging)
	m.must(os.WriteFile(slow, nil, 0o600))
	started := make(chan error, 1)
	go func() { started <- m.nodes.Restart(m.ctx, lagging) }()
	m.until("no snapshot began", func() bool { return m.snapshotsOf(lagging) > before })
	time.Sleep(slowTime)
	m.must(os.Remove(slow))
	m.must(<-started)
	m.must(m.Namespace("recovered").Set(m.ctx, "value", true))
	snapshots := m.snapshotsOf(lagging) - before
	m.note("%s has needed %d snapshots", m.describe(lagging), snapshots)
	m.must(m.nodes.Restart(m.ctx, third))
	return snapshots
}

// snapshotsOf returns the number of snapshots that node i has begun to receive.
func (m *mixed) snapshotsOf(i int) int {
	log, err := os.ReadFile(m.nodes.LogPath(i))
	m.must(err)
	return strings.Count(string(log), "this node receives a copy of the state")
}
