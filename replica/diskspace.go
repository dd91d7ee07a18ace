package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/failpoint"
	"farm/scheduler"
)

// A node ends when its disk is full. Then nobody could remove, cancel or finish anything,
// because all of that needs log entries. The farm therefore refuses new work earlier, while
// some space is left.
const (
	// neededSpace is the free space in bytes that a node needs to accept new data. The largest
	// changes of the running attempts fit into it, in the log and in the state.
	neededSpace = 512 << 20
	// On small file systems, a node needs only 1/neededShare of their size, but at least
	// neededOnSmallDisk bytes. A short log and the growth of the state file fit into
	// neededOnSmallDisk.
	neededShare       = 4
	neededOnSmallDisk = 160 << 20
	// At least 1/neededLogShare of the needed space must be free outside the state file, for
	// the log.
	neededLogShare = 4
	// After a refusal, the farm accepts new work again when resumeEighths/8 of the needed space
	// is free. The higher limit prevents a change every second.
	resumeEighths = 9
	// updateSpaceEvery is the shortest time between two updates of the free space in the state.
	updateSpaceEvery = 10 * time.Second
	// A node checks every shrinkEvery whether its state file should shrink. After a copy it waits
	// for shrinkPause, so that data which comes and goes does not keep the disk busy.
	shrinkEvery = time.Second
	shrinkPause = 5 * time.Second
)

// disk describes the space for the data of one node.
type disk struct {
	folder string
	free   uint64 // bytes that the node can still store
	needed uint64 // bytes that the node needs to accept new data; 0: unknown
}

// String describes a nearly full disk for messages.
func (d disk) String() string {
	return fmt.Sprintf("%s has %d MiB left, and needs %d MiB", d.folder, d.free>>20, d.needed>>20)
}

// readDisk returns the space for the data of this node. Unused pages inside the state file
// count as free space, provided that the log has enough space outside the file.
func (n *members) readDisk() disk {
	folder, err := filepath.Abs(n.cfg.Data)
	if err != nil {
		folder = n.cfg.Data
	}
	free, size, err := n.cfg.fileSystem(n.cfg.Data)
	if err != nil {
		n.log.Debug("the free space is not known", "folder", folder, "error", err)
		return disk{folder: folder}
	}
	d := disk{folder, free, neededOn(size)}
	if free >= d.needed/neededLogShare {
		d.free += n.fsm.FreeBytes()
	}
	return d
}

// neededOn returns the free space that a node needs on a file system of a size.
func neededOn(size uint64) uint64 { return min(neededSpace, max(neededOnSmallDisk, size/neededShare)) }

// logSpace returns the free space of the file system, and the part of it that the log should leave
// free so that the farm takes work. If the space is unknown, it does not limit the log.
func (n *replica) logSpace() (free, reserve uint64) {
	free, size, err := n.cfg.fileSystem(n.cfg.Data)
	if err != nil {
		return math.MaxInt64, 0
	}
	return free, neededOn(size) * resumeEighths / 8
}

// shrinkState returns the space of removed data to the file system, until ctx ends.
func (n *replica) shrinkState(ctx context.Context) {
	for wait := shrinkEvery; sleep(ctx, wait); {
		free, _ := n.logSpace()
		freed, err := n.fsm.Shrink(ctx, free/2)
		switch wait = shrinkPause; {
		case err != nil && ctx.Err() == nil:
			n.log.Warn("could not make the state file smaller", "error", err)
		case freed > 0:
			n.log.Info("made the state file smaller", "bytes", freed)
		default:
			wait = shrinkEvery
		}
	}
}

func fileSystem(dir string) (free, size uint64, err error) {
	if errors.Is(failpoint.Err("disk.free"), syscall.ENOSPC) {
		return 0, neededShare * neededSpace, nil
	}
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return s.Bavail * blockBytes(&s), s.Blocks * blockBytes(&s), err
}

// disks holds the free space of this node and of the other nodes that answer the leader.
type disks struct {
	mu     sync.Mutex
	byNode map[string]disk

	checking sync.Mutex // held during checkDisks; guards updated
	updated  time.Time  // when the state last got a reason; only checkDisks uses it
}

func (d *disks) set(node string, space disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byNode == nil {
		d.byNode = map[string]disk{}
	}
	d.byNode[node] = space
}

func (d *disks) forget(node string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.byNode, node)
}

func (d *disks) get(node string) (disk, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	space, known := d.byNode[node]
	return space, known
}

// checkDisks makes the farm refuse new work when the nodes with enough free space are no longer
// a majority, and accept it again when they are.
func (n *members) checkDisks(ctx context.Context) {
	if n.level() < scheduler.FullDisks {
		return
	}
	n.disks.checking.Lock()
	defer n.disks.checking.Unlock()
	n.disks.set(n.id, n.readDisk())
	var before string
	n.fsm.View(func(s *scheduler.State) { before = s.Full() })
	reason := n.describeFullDisks(before != "")
	if reason == before || before != "" && reason != "" && time.Since(n.disks.updated) < updateSpaceEvery {
		return
	}
	if _, err := n.raft.Propose(ctx, encode(&scheduler.SetFull{Reason: reason})); err != nil {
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

// describeFullDisks returns a description of the nodes without space if the remaining voters
// are not a majority, and "" otherwise. If only one disk of three is full, the farm continues
// without that node, as after a crash. full reports whether the farm refuses new work now.
func (n *members) describeFullDisks(refusing bool) string {
	var descriptions []string
	voters, withSpace := 0, 0
	for _, s := range n.raft.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		d, known := n.disks.get(s.ID)
		if refusing {
			d.needed = d.needed * resumeEighths / 8
		}
		switch {
		case !known: // a node that does not answer cannot store anything
		case d.free < d.needed:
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
	return strings.ToValidUTF8(reason[:min(len(reason), scheduler.MaxFullReason)], "")
}
