package folder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"syscall"
	"time"

	"farm/fsm"
	"farm/internal/base/failpoint"
	"farm/replica/internal/background"
	"farm/replica/internal/store"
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
	// Files of chunks leave 1/leftForLogShare of the needed space. That is less than
	// neededLogShare, so the farm refuses new work before its nodes refuse chunks.
	leftForLogShare = 8
	// A node checks every shrinkEvery whether its state file should shrink. After a copy it waits
	// for shrinkPause, so that data which comes and goes does not keep the disk busy.
	shrinkEvery = time.Second
	shrinkPause = 5 * time.Second
	// The space must have been free at lastingChecks checks in a row, because the next input files
	// of a job fill it again.
	lastingChecks = 5
)

// Disk describes the space for the data of one node.
type Disk struct {
	Path   string
	Free   uint64 // bytes that the node can still store
	Needed uint64 // bytes that the node needs to accept new data; 0: unknown
}

// String describes a nearly full disk for messages.
func (d Disk) String() string {
	return fmt.Sprintf("%s has %d MiB left, and needs %d MiB", d.Path, d.Free>>20, d.Needed>>20)
}

// ReadDisk returns the space for the data of this node. Unused pages inside the state file
// count as free space, provided that the log has enough space outside the file.
func (f *Folder) ReadDisk(state *fsm.Machine, log *slog.Logger) Disk {
	folder := f.Absolute()
	free, size, err := f.Space()
	if err != nil {
		log.Debug("the free space is not known", "folder", folder, "error", err)
		return Disk{Path: folder}
	}
	d := Disk{folder, free, neededOn(size)}
	if free >= d.Needed/neededLogShare {
		d.Free += state.FreeBytes()
	}
	return d
}

// neededOn returns the free space that a node needs on a file system of a size.
func neededOn(size uint64) uint64 { return min(neededSpace, max(neededOnSmallDisk, size/neededShare)) }

// Space returns the free space and the size of the folder's file system, in bytes.
func (f *Folder) Space() (free, size uint64, err error) { return f.fileSystem(f.Dir) }

// LogSpace returns the free space of the file system, and the part of it that the log should leave
// free so that the farm takes work. If the space is unknown, it does not limit the log.
func (f *Folder) LogSpace() (free, reserve uint64) {
	free, size, err := f.Space()
	if err != nil {
		return math.MaxInt64, 0
	}
	return free, store.SpaceToResume(neededOn(size))
}

// CheckSpaceForChunks returns an error if files of that many bytes would take the last space of the
// log, without which the node ends.
func (f *Folder) CheckSpaceForChunks(bytes int) error {
	free, size, err := f.Space()
	if needed := neededOn(size)/leftForLogShare + uint64(bytes); err == nil && free < needed {
		return errors.New(Disk{f.Absolute(), free, needed}.String())
	}
	return nil
}

// unusedSpace has the free bytes in the state file at the last checks.
type unusedSpace [lastingChecks]uint64

// lasts records the free bytes of a new check, and reports whether at least half as many were free
// at each of the last checks.
func (u *unusedSpace) lasts(bytes uint64) bool {
	copy(u[1:], u[:])
	u[0] = bytes
	return slices.Min(u[:]) >= bytes/2
}

// ShrinkState returns the space of removed data to the file system, until ctx ends.
func (f *Folder) ShrinkState(ctx context.Context, state *fsm.Machine, log *slog.Logger) {
	var unused unusedSpace
	for wait := shrinkEvery; background.Sleep(ctx, wait); {
		free, reserve := f.LogSpace()
		if !unused.lasts(state.FreeBytes()) && free > 2*reserve { // a disk that is almost full cannot wait
			wait = shrinkEvery
			continue
		}
		freed, err := state.Shrink(ctx, free/2) // the copy may use half of the free space
		wait = shrinkPause
		switch {
		case err != nil && ctx.Err() == nil:
			log.Warn("could not make the state file smaller", "error", err)
		case freed > 0:
			log.Info("made the state file smaller", "bytes", freed)
		default:
			wait = shrinkEvery
		}
	}
}

// FileSystem returns the free space and the size of a folder's file system, in bytes.
func FileSystem(dir string) (free, size uint64, err error) {
	if errors.Is(failpoint.Err("disk.free"), syscall.ENOSPC) {
		return 0, neededShare * neededSpace, nil // a full disk that is large enough to need neededSpace
	}
	return statFileSystem(dir)
}
