package workdir

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// probeBytes is the size of a file that must fit on a disk that is not full.
	probeBytes = 64 << 10
	// probeBelow is the free space below which CheckSpace tries to write such a file. Root can
	// write more than the reported free space.
	probeBelow = 1 << 20
	// allWriters is the weight of Dir.writers that excludes all other steps.
	allWriters = math.MaxInt32
)

// DiskFullError reports that the disk has no space for a call.
type DiskFullError struct {
	Err     error
	Crowded bool // other calls of the worker hold space, which they will free
}

// Error implements error.
func (e *DiskFullError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *DiskFullError) Unwrap() error { return e.Err }

func isDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// OnFull sets the function with which WithSpace makes idle processes release their folders and
// executables. The caller must call it before any WithSpace.
func (d *Dir) OnFull(freeIdle func()) { d.freeIdle = freeIdle }

// WithSpace runs a step that writes into the directory. own is the folder that the caller already
// has, or nil. A step that fails must keep no other folder.
//
// If the disk is full, WithSpace removes all that no call uses, and repeats the step while no other
// step runs. So two large inputs that fit one at a time do not make each other fail. If the disk is
// full again, the error is a *DiskFullError.
func (d *Dir) WithSpace(ctx context.Context, own *Folder, step func() error) error {
	if err := d.writers.Acquire(ctx, 1); err != nil {
		return err
	}
	err := d.tryStep(step)
	d.writers.Release(1)
	if !isDiskFull(err) {
		return err
	}
	if err := d.writers.Acquire(ctx, allWriters); err != nil {
		return err
	}
	defer d.writers.Release(allWriters)
	if d.freeIdle != nil {
		d.freeIdle()
	}
	crowded := d.othersHoldSpace(own)
	d.removeUnused()
	if err = d.tryStep(step); isDiskFull(err) {
		return &DiskFullError{Err: err, Crowded: crowded}
	}
	return err
}

func (d *Dir) tryStep(step func() error) error {
	if err := d.checkDiskFull(); err != nil {
		return err
	}
	return step()
}

// CheckSpace returns a *DiskFullError if the disk is full. The files of the call can then lack
// their ends.
func (f *Folder) CheckSpace() error {
	if err := f.dir.checkDiskFull(); err != nil {
		return &DiskFullError{Err: err, Crowded: f.dir.othersHoldSpace(f)}
	}
	return nil
}

// checkDiskFull returns an error only if the disk is full.
func (d *Dir) checkDiskFull() error {
	if disk, err := d.space(d.folders); err == nil && disk.free < probeBelow {
		if err := d.writeProbe(d.newPath()); isDiskFull(err) {
			return err
		}
	}
	return nil
}

func writeProbe(path string) error {
	return cmp.Or(os.WriteFile(path, make([]byte, probeBytes), 0o600), os.Remove(path))
}

// othersHoldSpace reports whether a folder other than own is in use, or a bundle waits on the disk
// for its upload.
func (d *Dir) othersHoldSpace(own *Folder) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for f := range d.taken {
		if f != own {
			return true
		}
	}
	return d.spools.Load() > 0
}

// removeUnused removes the idle folders, and the cached files that no call uses.
func (d *Dir) removeUnused() {
	d.mu.Lock()
	idle := d.idle
	d.idle = nil
	d.mu.Unlock()
	for _, f := range idle {
		f.Remove()
	}
	d.cache.evictIf(func(*cacheEntry) bool { return true })
}
