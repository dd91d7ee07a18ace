package workdir

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/chunk/bundle"
	"farm/internal/sandbox/procfs"
)

// No quota limits what a call writes. So a watch measures the folder while the call runs, and
// reports a call that exceeds its limit or fills the disk. Walking a large folder is slow, so most
// ticks only look at the free space of the disk.

// Limits of what a call writes, in addition to Config.FolderBytes.
const (
	// MaxDepth is the greatest number of folders inside each other.
	MaxDepth = 512
	// ReserveBytes is the space that calls must leave free on the disk, so that a node there keeps
	// working. On a small disk it is a third of the size.
	ReserveBytes = 1 << 30
	// blameBytes is the least use for which a call can be blamed for a full disk.
	blameBytes = 16 << 20
	// entryBytes is the least size with which a file counts, because it needs an inode.
	entryBytes = 4096
	// A call may exceed Config.FolderBytes by 1/bookkeepingShare, because a file system adds blocks
	// of its own.
	bookkeepingShare = 1024
)

// Times of Watch.
const (
	watchInterval = 100 * time.Millisecond
	// The pause after a measurement is pauseFactor times its duration, unless the free space
	// suggests a problem.
	pauseFactor = 200
)

// space describes a file system, in bytes.
type space struct{ free, size int64 }

func spaceOf(path string) (space, error) {
	var s unix.Statfs_t
	err := retryOnEINTR(func() error { return unix.Statfs(path, &s) })
	block := blockBytes(&s)
	return space{free: int64(s.Bavail * block), size: int64(s.Blocks * block)}, os.NewSyscallError("statfs", err)
}

func (s space) isLow() bool { return s.free < min(ReserveBytes, s.size/3) }

// exceedsFolderLimit reports whether a call that takes so much space has written more than it may.
func (d *Dir) exceedsFolderLimit(bytes int64) bool {
	return bytes-d.cfg.FolderBytes > d.cfg.FolderBytes/bookkeepingShare
}

// Watch measures the folder regularly until stop is called. If the call uses more than
// Config.FolderBytes or fills the disk, Watch calls exceeded once with a *TaskError, in another
// goroutine. For a full disk, a *DiskFullError wraps it. Watch also passes on an error of Verify.
// deletedBytes can be nil. It returns the size of the deleted files that the call keeps
// open. stop waits for a call of these functions that is in progress. Until then the caller must
// not use the Folder, except for Collect, Restore and CountHome.
func (f *Folder) Watch(deletedBytes func() int64, exceeded func(error)) (stop func()) {
	return f.WatchUnless(nil, deletedBytes, exceeded)
}

// WatchUnless is like Watch, but skips a measurement if isCalm reports that the call has hardly
// run, and the free space suggests no problem. isCalm can be nil, and must first return false.
func (f *Folder) WatchUnless(isCalm func() bool, deletedBytes func() int64, exceeded func(error)) (stop func()) {
	w := &watch{Folder: f, isCalm: isCalm, hidden: deletedBytes, exceeded: exceeded}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(watchInterval, w.tick)
	return func() {
		w.stopped.Store(true)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.timer.Stop()
	}
}

// CheckUse returns the error that Watch would pass on. Temporary files can pile up during calls
// that are too short for Watch. It needs KeepTemp, and measures no more often than Watch does.
func (f *Folder) CheckUse(deletedBytes func() int64) error {
	w, now := f.keptTemp, time.Now()
	if now.Sub(w.checked) < watchInterval {
		return nil
	}
	w.hidden = deletedBytes
	err := w.check(now)
	w.checked = time.Now()
	return err
}

// watch is the state of Watch or CheckUse for one folder.
type watch struct {
	*Folder
	isCalm   func() bool
	hidden   func() int64 // the parameter deletedBytes of Watch and CheckUse
	exceeded func(error)
	stopped  atomic.Bool
	checked  time.Time // when CheckUse has last looked

	mu    sync.Mutex // held during a tick
	timer *time.Timer
	used  int64     // at the last measurement
	free  int64     // of the disk at that time
	next  time.Time // of the next regular measurement
}

func (w *watch) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped.Load() {
		return
	}
	// The disk is checked even for a calm call, because fallocate needs no processor time.
	if w.isCalm != nil && w.isCalm() && !w.isSuspicious(w.dir.recentSpace()) {
		w.timer.Reset(procfs.UntilTick(watchInterval))
		return
	}
	begun := time.Now()
	if err := w.check(begun); err != nil {
		w.exceeded(err)
		return
	}
	w.timer.Reset(max(watchInterval, time.Since(begun)))
}

// isSuspicious reports whether the disk is low, or has lost so much space that the call could
// exceed its limit.
func (w *watch) isSuspicious(disk space) bool {
	return disk.isLow() || w.dir.exceedsFolderLimit(w.used+w.free-disk.free)
}

// sharedSpace is one measurement of the disk for all calm calls of a tick.
type sharedSpace struct {
	mu   sync.Mutex
	disk space
	at   time.Time
}

func (d *Dir) recentSpace() space {
	s := &d.lastSpace
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) > watchInterval/2 {
		s.disk, _ = d.space(d.folders) // zero after an error, which is never low
		s.at = time.Now()
	}
	return s.disk
}

// check returns an error if the folder has vanished, or if the call has written too much. It
// measures the folder only if that is due, or if the free space is suspicious.
func (w *watch) check(now time.Time) error {
	if err := w.Verify(); err != nil {
		return err
	}
	d := w.dir
	disk, err := d.space(d.folders)
	if err != nil {
		disk = space{} // never low
	}
	if now.Before(w.next) && !w.isSuspicious(disk) {
		return nil
	}
	before := w.used
	if w.used, err = w.measure(); err != nil {
		return err
	}
	w.free = disk.free
	w.next = now.Add(pauseFactor * time.Since(now))
	switch isLargest := d.recordUse(w.Folder, w.used); {
	case d.exceedsFolderLimit(w.used):
		return taskErrorf("the task has written more than %d MiB into its folder, which is the limit of this worker (--folder-size)", d.cfg.FolderBytes>>20)
	// Only the call that has written the most, and still grows, is blamed for a low disk.
	case disk.isLow() && isLargest && w.used >= blameBytes && w.used > before:
		full := advisedError(fmt.Errorf("the task has written %d MiB into its folder, and the worker's disk has only %d MiB left", w.used>>20, disk.free>>20),
			"write less, or give the worker a larger --work-dir")
		return &DiskFullError{Err: full, Crowded: d.othersHoldSpace(w.Folder)}
	}
	return nil
}

// recordUse records the bytes that the call in a folder has written, and reports whether no other
// call has written more.
func (d *Dir) recordUse(f *Folder, bytes int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writtenBytes[f] = bytes
	for _, other := range d.writtenBytes {
		if other > bytes {
			return false
		}
	}
	return true
}

func (d *Dir) forgetUse(f *Folder) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.writtenBytes, f)
}

var (
	errTooDeep       = taskErrorf("the task has created more than %d folders inside each other, which is the limit", MaxDepth)
	errStopMeasuring = errors.New("the rest does not matter")
)

// measure returns the bytes that the call has written, or some number above the limit. It ignores
// all errors but errTooDeep, because the call changes the folder meanwhile.
func (w *watch) measure() (int64, error) {
	m := meter{watch: w, linked: map[fileID]bool{}}
	if w.hidden != nil {
		m.bytes = w.hidden()
	}
	// The names in Temp get the prefix "/", which keeps them apart from the placed files of Path.
	for prefix, path := range map[string]string{"": w.Path(), "/": w.Temp()} {
		if err := m.addFolder(unix.AT_FDCWD, path, prefix, 0); errors.Is(err, errTooDeep) {
			return 0, err
		}
	}
	return m.bytes, nil
}

// meter adds up the disk space of the files in one measurement.
type meter struct {
	*watch
	bytes  int64
	linked map[fileID]bool // files with several names that have counted
}

func (m *meter) addFolder(dir int, base, prefix string, depth int) error {
	if depth > MaxDepth {
		return errTooDeep
	}
	folder, err := enterFolder(dir, base, permToRead)
	if err != nil {
		return err
	}
	defer folder.close()
	return folder.each(func(base string) error {
		if m.stopped.Load() || m.dir.exceedsFolderLimit(m.bytes) {
			return errStopMeasuring
		}
		var st unix.Stat_t
		if err := statAt(folder.fd, base, &st); err != nil {
			return err
		}
		s := stampOf(&st)
		size := max(st.Blocks*512, entryBytes) // Blocks has units of 512 bytes
		switch p := m.placedAt(prefix + base); {
		// Files and folders that the worker has placed do not count.
		case p != nil && (s == p.stamp || (s.isFolder() && p.Kind == bundle.Folder)):
			size = 0
		case s.isFile() && st.Nlink > 1 && m.linked[s.id]: // a further name of a counted file
			size = entryBytes
		case s.isFile() && st.Nlink > 1:
			m.linked[s.id] = true
		}
		m.bytes += size
		if !s.isFolder() || s.id.device != folder.id.device {
			return nil
		}
		if err := m.addFolder(folder.fd, base, prefix+base+"/", depth+1); errors.Is(err, errTooDeep) || errors.Is(err, errStopMeasuring) {
			return err
		}
		return nil
	})
}
