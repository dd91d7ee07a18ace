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
	// On small file systems, a node needs only 1/neededDivisor of their size, but at least
	// neededOnSmallDisk bytes. A short log and the growth of the state file fit into
	// neededOnSmallDisk.
	neededDivisor     = 4
	neededOnSmallDisk = 160 << 20
	// At least 1/logSpaceDivisor of the needed space must be free outside the state file, for the
	// log.
	logSpaceDivisor = 4
	// Files of chunks must leave 1/leftByChunksDivisor of the needed space free. That is less than
	// the space for the log, so the farm refuses new work before its nodes refuse chunks.
	leftByChunksDivisor = 8
)

// Removed data leaves unused pages in the state file. To return them to the file system, a node
// replaces the file by a smaller copy (see ShrinkState).
const (
	// A node checks every shrinkEvery whether its state file should shrink. After a copy it waits
	// for shrinkPause, so that data which comes and goes does not keep the disk busy.
	shrinkEvery = time.Second
	shrinkPause = 5 * time.Second
	// The pages must have been unused at lastingChecks checks in a row. Otherwise new data, such as
	// the next input files of a job, is likely to fill them again.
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
	path := f.Absolute()
	free, size, err := f.Space()
	if err != nil {
		log.Debug("the free space is not known", "folder", path, "error", err)
		return Disk{Path: path}
	}
	disk := Disk{Path: path, Free: free, Needed: neededOn(size)}
	if free >= disk.Needed/logSpaceDivisor {
		disk.Free += state.FreeBytes()
	}
	return disk
}

// neededOn returns the free space that a node needs on a file system of the given size.
func neededOn(size uint64) uint64 {
	return min(neededSpace, max(neededOnSmallDisk, size/neededDivisor))
}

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
	needed := neededOn(size)/leftByChunksDivisor + uint64(bytes)
	if err == nil && free < needed { // an unknown space refuses nothing
		return errors.New(Disk{Path: f.Absolute(), Free: free, Needed: needed}.String())
	}
	return nil
}

// unusedSpace has the free bytes in the state file at the last checks, the newest first.
type unusedSpace [lastingChecks]uint64

// recordAndCheckLasting records the free bytes of a new check, and reports whether at least half as
// many were free at each of the last checks.
func (u *unusedSpace) recordAndCheckLasting(bytes uint64) bool {
	copy(u[1:], u[:])
	u[0] = bytes
	return slices.Min(u[:]) >= bytes/2
}

// ShrinkState returns the space of removed data to the file system, until ctx ends.
func (f *Folder) ShrinkState(ctx context.Context, state *fsm.Machine, log *slog.Logger) {
	var unused unusedSpace
	wait := shrinkEvery
	for background.Sleep(ctx, wait) {
		wait = shrinkEvery
		free, reserve := f.LogSpace()
		isLasting := unused.recordAndCheckLasting(state.FreeBytes())
		isUrgent := free <= 2*reserve // the disk is almost full
		if !isLasting && !isUrgent {
			continue
		}
		// Shrink itself decides whether a copy is worth it. The copy may use half of the free
		// space.
		freed, err := state.Shrink(ctx, free/2)
		switch {
		case err != nil && ctx.Err() == nil:
			log.Warn("could not make the state file smaller", "error", err)
			wait = shrinkPause
		case freed > 0:
			log.Info("made the state file smaller", "bytes", freed)
			wait = shrinkPause
		}
	}
}

// FileSystem returns the free space and the size of a folder's file system, in bytes.
func FileSystem(dir string) (free, size uint64, err error) {
	if errors.Is(failpoint.Err("disk.free"), syscall.ENOSPC) {
		// A test simulates a full disk, which is large enough to need all of neededSpace.
		return 0, neededDivisor * neededSpace, nil
	}
	return statFileSystem(dir)
}
