package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/folder"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Each change needs disk space on a majority of the voters. So the leader watches the disks of all
// nodes. If too few have the free space that they need, it writes the reason into the state, and
// the scheduler refuses new work until the leader clears that reason.

// updateSpaceEvery is the shortest time between two updates of the figures in that reason.
const updateSpaceEvery = 10 * time.Second

// freeFilesEvery is the shortest time between two FreeFiles commands. The nodes need that time to
// remove the chunks, and to report their disks again.
const freeFilesEvery = 3 * time.Second

// disks holds the free space of this node and of the other nodes that answer the leader.
type disks struct {
	mu     sync.Mutex
	byNode map[string]folder.Disk

	checkMu   background.Mutex // held during CheckDisks; guards updatedAt and freedAt
	updatedAt time.Time        // when the reason for refusing work was last written to the state
	freedAt   time.Time        // when freeFiles last removed files
}

func (d *disks) set(node string, space folder.Disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byNode == nil {
		d.byNode = map[string]folder.Disk{}
	}
	d.byNode[node] = space
}

func (d *disks) forget(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byNode, node)
}

func (d *disks) get(node string) (folder.Disk, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	space, known := d.byNode[node]
	return space, known
}

// CheckDisks makes the farm refuse new work when the nodes with enough free space are no longer a
// majority, and accept it again when they are. Before it refuses work, the farm removes the files
// of its cache, and those of loops that clients have already downloaded. CheckDisks also updates DefaultSpace.
func (m *Members) CheckDisks(ctx context.Context) {
	m.disks.checkMu.Lock()
	defer m.disks.checkMu.Unlock()
	m.disks.set(m.store.ID, m.folder.ReadDisk(m.store.FSM, m.log))
	var oldReason string
	usable := m.usableByMajority()
	m.store.FSM.View(func(state *scheduler.State) {
		oldReason = state.Full() // the reason why the farm refuses work, or ""
		m.DefaultSpace.Store(state.FileSpace().ForDefault(usable))
	})
	wasFull := oldReason != ""
	reason := m.describeFullDisks(wasFull)
	isFull := reason != ""
	if isFull {
		m.freeFiles(ctx)
	}
	switch {
	case reason == oldReason:
		return
	case !wasFull && m.awaitsFreedSpace():
		return
	case wasFull && isFull && time.Since(m.disks.updatedAt) < updateSpaceEvery:
		return // only the figures in the reason have changed
	}
	if _, err := m.store.Raft.Propose(ctx, store.Encode(&record.SetFull{Reason: reason})); err != nil {
		m.log.Debug("the state does not know about the disks yet", "error", err) // the next check tries again
		return
	}
	m.disks.updatedAt = time.Now()
	if isFull {
		m.log.Error("the farm takes no new work: free disk space on these nodes", "because", reason)
	} else {
		m.log.Info("the farm takes new work again: there is enough disk space")
	}
}

// freeFiles removes cached and downloaded files, as many as the farm needs to take
// work again. It is called only for full disks, because a script can fetch such files a second
// time.
func (m *Members) freeFiles(ctx context.Context) {
	shortage := m.majorityShortage(store.SpaceToResume)
	if shortage == 0 || time.Since(m.disks.freedAt) < freeFilesEvery {
		return
	}
	var hasRemovableFiles bool
	now := m.store.Clock.LogTime()
	m.store.FSM.View(func(state *scheduler.State) { hasRemovableFiles = state.CanFreeFiles(now) })
	if !hasRemovableFiles {
		return
	}
	if err := m.store.Commit(ctx, &record.FreeFiles{Bytes: shortage}); err != nil {
		m.log.Debug("no files have given way", "error", err) // the next check tries again
		return
	}
	m.disks.freedAt = time.Now()
	m.log.Info("removed files of the cache, or of loops that clients have received, because the disks are full", "lacking", shortage)
}

// awaitsFreedSpace reports whether the farm takes work despite full disks, because freeFiles has
// just removed files. Work can fill the disks faster than files go, so a majority must still have
// half of the needed space.
func (m *Members) awaitsFreedSpace() bool {
	half := func(needed uint64) uint64 { return needed / 2 }
	return time.Since(m.disks.freedAt) < freeFilesEvery && m.majorityShortage(half) == 0
}

// majorityShortage returns the bytes that each node must free, so that most voters have enough
// space. The argument maps the space that a node needs to the space that counts as enough.
// majorityShortage returns 0 if too few voters answer.
func (m *Members) majorityShortage(wanted func(needed uint64) uint64) uint64 {
	var shortages []uint64
	voters := 0
	for _, member := range m.store.Raft.Servers() {
		if !member.Voter {
			continue
		}
		voters++
		if disk, known := m.disks.get(member.ID); known {
			enough := wanted(disk.Needed)
			shortages = append(shortages, enough-min(enough, disk.Free))
		}
	}
	if len(shortages) <= voters/2 {
		return 0
	}
	slices.Sort(shortages)
	return shortages[voters/2] // the least amount that suffices for a majority
}

// usableByMajority returns the bytes that most voters can still store before the farm refuses work.
// It is huge if too few voters answer.
func (m *Members) usableByMajority() uint64 {
	// A node's usable bytes are Free - Needed. If the node wanted Needed + huge, its shortage would
	// be huge - usable. So the majority's shortage also gives the majority's usable bytes.
	const huge = 1 << 62
	shortage := m.majorityShortage(func(needed uint64) uint64 { return needed + huge })
	return huge - min(shortage, huge)
}

// describeFullDisks returns a description of the nodes without space if the remaining voters
// are not a majority, and "" otherwise. If only one disk of three is full, the farm continues
// without that node, as after a crash. refusing is true if the farm refuses new work now.
func (m *Members) describeFullDisks(refusing bool) string {
	var descriptions []string
	voters, withSpace := 0, 0
	for _, member := range m.store.Raft.Servers() {
		if !member.Voter {
			continue
		}
		voters++
		disk, known := m.disks.get(member.ID)
		if !known {
			continue // a node that does not answer cannot store anything
		}
		if refusing { // a higher threshold keeps the farm from switching back and forth
			disk.Needed = store.SpaceToResume(disk.Needed)
		}
		if disk.Free < disk.Needed {
			descriptions = append(descriptions, fmt.Sprintf("node %s: %s", member.ID, disk))
		} else {
			withSpace++
		}
	}
	if len(descriptions) == 0 || 2*withSpace > voters {
		return ""
	}
	slices.Sort(descriptions)
	reason := strings.Join(descriptions, "; ")
	return strings.ToValidUTF8(reason[:min(len(reason), record.MaxFullReason)], "")
}
