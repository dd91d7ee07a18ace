package workdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/work/mapjob"
)

// tempSuffix follows a folder's path in the path of its temporary folder.
const tempSuffix = ".t"

// bloatedBytes is the size of a directory from which it is not used again. It would stay slow,
// because some file systems never shrink one.
const bloatedBytes = 64 << 10

// Folder is the private folder of one call at a time. It consists of two directories: the working
// directory (Path), and one for temporary files (Temp). The worker places files there before a
// call, and afterwards sweeps away all but the unchanged shared files.
//
// A Folder is not safe for concurrent use.
type Folder struct {
	dir         *Dir
	path        string
	mark        string // path of a file whose loss reveals a cleaner of the disk (see cleaner.go); "" before Mark
	work, temp  stamp  // identity and mode of the two directories when they were new
	swept       bool   // no process has had the folder since the last sweep
	bloated     bool   // a directory has exceeded bloatedBytes, so the folder is not reused
	keptTemp    *watch // state of CheckUse; nil unless KeepTemp applies
	emptiesTemp bool   // EmptyTemp applies
	home        home
	idleSince   time.Time
	idleStamps  [4]stamp // of its directories when it became idle

	sharedKey       string // identifies the files that it keeps between calls; empty if none
	sharedEntries   []bundle.Entry
	shared, input   map[string]*placedFile // what stays between calls, and what belongs to one call; by name, with parent folders
	links           map[string]string      // as in Contents
	keepsAttributes bool                   // as in Contents
	lastSweep       int                    // counts the sweeps

	common, inherited []inheritedBundle // the bundles of earlier jobs in shared, and in input
	productsAt        time.Time         // modification time of their newest files

	// These times tell hasContent whether a stamp proves that a file is unchanged.
	newestChange      int64 // the greatest change time of the placed files
	newestLargeChange int64 // the same for files of at least largeFileBytes
	clockBeforeCall   int64 // a time of the file system before the call began
}

// Take returns a folder for the caller alone, if possible one that already has these files of
// Contents. shared can be nil. The caller must call Prepare before each call, and Release or Remove
// at the end.
func (d *Dir) Take(shared *api.Manifest, common ...mapjob.Files) (*Folder, error) {
	f, err := d.idleOrNew(sharedKeyOf(shared, common))
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.taken[f] = true
	}
	return f, err
}

func (d *Dir) idleOrNew(key string) (*Folder, error) {
	if f := d.takeIdle(key); f != nil {
		if f.stamps() == f.idleStamps {
			return f, nil
		}
		f.Remove() // somebody has touched it meanwhile
	}
	f := &Folder{dir: d, path: d.newPath(), swept: true}
	err := f.create()
	if errors.Is(err, fs.ErrNotExist) { // somebody has cleaned up the disk
		if err = d.recreate(); err == nil {
			err = f.create()
		}
	}
	if err != nil {
		f.Remove()
		return nil, err
	}
	return f, nil
}

func (d *Dir) takeIdle(key string) *Folder {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, f := range slices.Backward(d.idle) {
		if f.sharedKey == key {
			d.idle = slices.Delete(d.idle, i, i+1)
			return f
		}
	}
	return nil
}

// stamps returns the stamps of the directories that wait for another call. A missing one has the
// zero stamp.
func (f *Folder) stamps() (stamps [4]stamp) {
	for i, path := range []string{f.Path(), f.Temp(), f.Temp() + "/" + homeName, f.Temp() + "/" + scratchName} {
		stamps[i], _ = stampAt(unix.AT_FDCWD, path)
	}
	return stamps
}

// newPath returns an unused path beside the folders.
func (d *Dir) newPath() string {
	return filepath.Join(d.folders, strconv.FormatInt(d.lastName.Add(1), 36))
}

func (f *Folder) create() (err error) {
	if f.work, err = makeFolder(f.Path()); err == nil {
		f.temp, err = makeFolder(f.Temp())
	}
	return err
}

func makeFolder(path string) (stamp, error) {
	if err := os.Mkdir(path, 0o777); err != nil {
		return stamp{}, err
	}
	return stampAt(unix.AT_FDCWD, path)
}

// Path returns the absolute path of the working directory. It stays the same directory until
// Release or Remove.
func (f *Folder) Path() string { return f.path }

// Temp is like Path, for temporary files. It is outside Path.
func (f *Folder) Temp() string { return f.path + tempSuffix }

// KeepTemp makes Prepare and Clean leave the temporary folder as it is, until Release. The caller
// must then also call CheckUse between calls.
func (f *Folder) KeepTemp() { f.keptTemp = &watch{Folder: f, checked: time.Now()} }

// EmptyTemp makes Prepare and Clean empty the temporary folder in spite of KeepTemp, until Release.
func (f *Folder) EmptyTemp() { f.emptiesTemp = true }

var errReplaced = &TaskError{Err: errors.New("the task has removed or replaced its folder")}

// enterTop opens one of the two directories of a folder. It returns errReplaced unless that is
// still the directory with the stamp from its creation.
func enterTop(path string, created stamp, needed uint32) (openFolder, error) {
	top, err := enterFolder(unix.AT_FDCWD, path, needed)
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return top, errReplaced
	case err == nil && top.id != created.id:
		top.close()
		return top, errReplaced
	}
	return top, err
}

// openRoot returns the working directory as a root.
func (f *Folder) openRoot() (*os.Root, error) {
	root, err := os.OpenRoot(f.path)
	if err != nil {
		return nil, err
	}
	if s, err := stampIn(root, "."); err != nil || s.id != f.work.id {
		return nil, cmp.Or[error](err, errReplaced, root.Close())
	}
	return root, nil
}

// Clean removes the input and the created files of the last call. Prepare does so too, so Clean
// only frees the disk earlier. After an error the caller must call Remove.
func (f *Folder) Clean() error {
	defer f.dir.forgetUse(f)
	f.input, f.links, f.inherited = nil, nil, nil
	f.lastSweep++
	if f.keptTemp != nil && !f.emptiesTemp {
		return f.sweepTop(f.Path(), f.work, f.shared)
	}
	return cmp.Or(f.sweepTop(f.Path(), f.work, f.shared), f.sweepTop(f.Temp(), f.temp, f.reusableInTemp()))
}

// sweepTop sweeps one of the two directories of the folder.
func (f *Folder) sweepTop(path string, created stamp, keep map[string]*placedFile) error {
	top, err := enterTop(path, created, permToChange)
	if err != nil {
		return err
	}
	defer top.close()
	// A directory with shared files may be large for a good reason, so it does not count as
	// bloated.
	hasSharedFiles := keep != nil && created != f.temp
	if !hasSharedFiles && top.size > bloatedBytes {
		f.bloated = true
	}
	return f.sweep(top, "", keep)
}

// sweep removes everything from a folder but the unchanged files of keep, and records that
// this sweep has seen those. prefix is the folder's name with a slash.
func (f *Folder) sweep(folder openFolder, prefix string, keep map[string]*placedFile) error {
	if err := folder.reset(f.work); err != nil {
		return err
	}
	return folder.each(func(name string) error {
		placed := keep[prefix+name]
		if placed == nil {
			return removeAll(folder.fd, name)
		}
		current, err := stampAt(folder.fd, name)
		switch {
		case err != nil:
			return err
		case placed.Kind == bundle.Folder && current.isFolder() && current.id.device == f.work.id.device:
			child, err := enterFolder(folder.fd, name, permToChange)
			if err != nil {
				return err
			}
			defer child.close()
			placed.seenInSweep = f.lastSweep
			return f.sweep(child, prefix+name+"/", keep)
		case placed.Kind != bundle.Folder && current == placed.stamp && f.hasContent(folder.fd, name, current, placed):
			placed.seenInSweep = f.lastSweep
			return nil
		}
		return removeAll(folder.fd, name)
	})
}

// Release gives the folder back. No process may use it any more. Its paths and the files of its
// call no longer exist afterwards. The directories wait for another call under a new name, which is
// much faster than removing and creating them.
func (f *Folder) Release() {
	f.keptTemp = nil
	f.emptiesTemp = false
	if f.Clean() != nil || f.bloated {
		f.Remove()
		return
	}
	f.home = home{}
	d, old := f.dir, *f
	f.path = d.newPath()
	if cmp.Or(unix.Rename(old.Path(), f.Path()), unix.Rename(old.Temp(), f.Temp())) != nil {
		old.Remove()
		f.Remove()
		return
	}
	now := time.Now()
	f.swept = true
	f.idleSince = now
	f.idleStamps = f.stamps()
	d.mu.Lock()
	d.idle = append(d.idle, f)
	delete(d.taken, f)
	mayExceedSlots := f.sharedKey != "" && len(d.idle) > d.cfg.Slots
	d.mu.Unlock()
	if mayExceedSlots {
		d.expire(now)
	}
}

// Remove removes the folder.
func (f *Folder) Remove() {
	err := errors.Join(removeAll(unix.AT_FDCWD, f.Path()), removeAll(unix.AT_FDCWD, f.Temp()))
	if f.mark != "" {
		err = errors.Join(err, removeOne(unix.AT_FDCWD, f.mark))
	}
	if err != nil {
		f.dir.cfg.Log.Warn("cannot remove the folder of a task", "path", f.path, "error", err)
	}
	f.dir.forgetUse(f)
	f.dir.mu.Lock()
	defer f.dir.mu.Unlock()
	delete(f.dir.taken, f)
}
