package replica

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/testutil/faketime"
	"farm/replica/internal/folder"
	"farm/scheduler/record"
)

// awaitRecordedStart waits until the state and the folder of node i have recorded its start. Start
// leaves that to the background if the feature level rises late, or if the leader changes.
func (c *testCluster) awaitRecordedStart(i int) {
	c.t.Helper()
	eventually(c.t, "the record of the start", func() bool {
		var me struct{ Starts folder.Starts }
		b, err := os.ReadFile(filepath.Join(c.cfg[i].Data, "node.json"))
		return err == nil && json.Unmarshal(b, &me) == nil && me.Starts.Recorded.Number > 0 && me.Starts.Pending.Number == 0
	})
}

// A node starts from an outdated copy of its data folder, while no other process runs the node.
func TestOutdatedCopy(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.awaitRecordedStart(2)
		c.stop(2)
		original := c.cfg[2]
		outdated, current := original, original
		outdated.Data = copyFolder(t, original.Data)
		c.start(2)
		c.awaitRecordedStart(2)
		c.stop(2)
		wantRefused(t, outdated, ErrOutdated, outdated.Data, "n3", "--join")
		current.Data = copyFolder(t, original.Data) // the folder moves to another machine
		c.cfg[2] = current
		c.start(2)
		c.awaitRecordedStart(2)
		c.stop(2)
		wantRefused(t, original, ErrOutdated, original.Data)
	})
}

// A node dies when the state has recorded its start, but its folder has not.
func TestDeathBetweenTheRecordsOfAStart(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		for range 2 {
			c.awaitRecordedStart(2)
			c.stop(2)
			me, err := folder.OpenUsed(c.cfg[2].Data)
			if err != nil || me.Starts.Recorded.Number == 0 {
				t.Fatalf("%+v, %v", me, err)
			}
			me.Starts = folder.Starts{Recorded: record.Start{Number: me.Starts.Recorded.Number - 1, Mark: "earlier"}, Pending: me.Starts.Recorded}
			if err := errors.Join(me.Save(), me.Close()); err != nil {
				t.Fatal(err)
			}
			c.start(2)
		}
	})
}

// CheckOutdated detects an outdated copy before the node takes part in elections.
func TestOutdatedCopyDoesNotVote(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.awaitRecordedStart(2)
		c.stop(2)
		n := newNode(c.cfg[2])
		defer stopNode(t, n)
		if err := n.openData(); err != nil {
			t.Fatal(err)
		}
		if err := n.members.CheckOutdated(t.Context()); err != nil {
			t.Errorf("the newest folder: %v", err)
		}
		n.folder.Starts.Recorded.Mark = "another"
		if err := n.members.CheckOutdated(t.Context()); !errors.Is(err, ErrOutdated) {
			t.Errorf("another copy: %v", err)
		}
	})
}
