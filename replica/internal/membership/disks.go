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

// updateSpaceEvery is the shortest time between two updates of the free space in the state.
const updateSpaceEvery = 10 * time.Second

// freeFilesEvery is the shortest time between two requests for space. The nodes need that time to
// remove the chunks, and to report their disks again.
const freeFilesEvery = 3 * time.Second

// disks holds the free space of this node and of the other nodes that answer the leader.
type disks struct {
	mu     sync.Mutex
	byNode map[string]folder.Disk

	checking background.Mutex // held during CheckDisks; guards updated and freed
	updated  time.Time        // when the reason for refusing work was last written to the state
	freed    time.Time        // when files last gave way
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
// of loops that clients have already downloaded: these files give way.
func (n *Members) CheckDisks(ctx context.Context) {
	n.disks.checking.Lock()
	defer n.disks.checking.Unlock()
	n.disks.set(n.store.ID, n.folder.ReadDisk(n.store.FSM, n.log))
	var before string
	usable := n.usableByMajority()
	n.store.FSM.View(func(s *scheduler.State) {
		before = s.Full() // the reason why the farm refuses work, or ""
		n.DefaultSpace.Store(s.FileSpace().ForDefault(usable))
	})
	reason := n.describeFullDisks(before != "")
	if reason != "" {
		n.freeFiles(ctx)
	}
	switch {
	case reason == before, before == "" && n.awaitsFreedSpace():
		return
	// Only the figures in the reason have changed.
	case before != "" && reason != "" && time.Since(n.disks.updated) < updateSpaceEvery:
		return
	}
	if _, err := n.store.Raft.Propose(ctx, store.Encode(&record.SetFull{Reason: reason})); err != nil {
		n.log.Debug("the state does not know about the disks yet", "error", err) // the next check tries again
		return
	}
	n.disks.updated = time.Now()
	if reason != "" {
		n.log.Error("the farm takes no new work: free disk space on these nodes", "because", reason)
	} else {
		n.log.Info("the farm takes new work again: there is enough disk space")
	}
}

// freeFiles removes files that clients have already downloaded, as many as the farm needs to take
// work again. It is called only for full disks, because a script can fetch such files a second
// time.
func (n *Members) freeFiles(ctx context.Context) {
	shortage := n.lackOfMajority(store.SpaceToResume)
	if shortage == 0 || time.Since(n.disks.freed) < freeFilesEvery {
		return
	}
	var canGiveWay bool
	now := n.store.Clock.LogTime()
	n.store.FSM.View(func(s *scheduler.State) { canGiveWay = s.FilesCanGiveWay(now) })
	if !canGiveWay {
		return
	}
	if err := n.store.Commit(ctx, &record.FreeFiles{Bytes: shortage}); err != nil {
		n.log.Debug("no files have given way", "error", err) // the next check tries again
		return
	}
	n.disks.freed = time.Now()
	n.log.Info("removed files of loops that clients have received, because the disks are full", "lacking", shortage)
}

// awaitsFreedSpace reports whether the farm takes work despite full disks, because files have just
// given way. Work can fill the disks faster than files go, so a majority must still have half of
// the needed space.
func (n *Members) awaitsFreedSpace() bool {
	half := func(needed uint64) uint64 { return needed / 2 }
	return time.Since(n.disks.freed) < freeFilesEvery && n.lackOfMajority(half) == 0
}

// lackOfMajority returns the bytes that each node must free, so that most voters have enough space.
// The function wanted maps the space that a node needs to the space that counts as enough. It
// returns 0 if too few voters answer.
func (n *Members) lackOfMajority(wanted func(needed uint64) uint64) uint64 {
	var lacks []uint64
	voters := 0
	for _, s := range n.store.Raft.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		if d, known := n.disks.get(s.ID); known {
			lacks = append(lacks, max(wanted(d.Needed), d.Free)-d.Free)
		}
	}
	if len(lacks) <= voters/2 {
		return 0
	}
	slices.Sort(lacks)
	return lacks[voters/2] // the least amount that suffices for a majority
}

// usableByMajority returns the bytes that most voters can still store before the farm refuses work.
// It is huge if too few voters answer.
func (n *Members) usableByMajority() uint64 {
	// If each node wanted plenty more than it needs, it would lack plenty minus its spare bytes.
	const plenty = 1 << 62
	return plenty - min(n.lackOfMajority(func(needed uint64) uint64 { return needed + plenty }), plenty)
}

// describeFullDisks returns a description of the nodes without space if the remaining voters
// are not a majority, and "" otherwise. If only one disk of three is full, the farm continues
// without that node, as after a crash. refusing is true if the farm refuses new work now.
func (n *Members) describeFullDisks(refusing bool) string {
	var descriptions []string
	voters, withSpace := 0, 0
	for _, s := range n.store.Raft.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		d, known := n.disks.get(s.ID)
		if refusing {
			d.Needed = store.SpaceToResume(d.Needed)
		}
		switch {
		case !known: // a node that does not answer cannot store anything
		case d.Free < d.Needed:
			descriptions = append(descriptions, fmt.Sprintf("node %s: %s", s.ID, d))
		default:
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
