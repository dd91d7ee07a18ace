package bundle

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/base/disk"
)

const (
	stagingPrefix = ".farm-incomplete-"
	stagingLock   = "/lock"
	// maxSingleSyncs is the greatest number of files that are synced separately. For more, one sync
	// of the whole file system is faster, although it also waits for the data of other programs.
	maxSingleSyncs = 64
	// parallelSyncs is the number of separate syncs at a time. They share their waits for the disk.
	parallelSyncs = 16
)

// staging is the folder for the incomplete files of one OutDir. Its process holds a lock in it, so
// that other processes can recognise an abandoned folder.
type staging struct {
	root  *os.Root // the folder that contains the staging folder
	name  string   // of the staging folder in root
	lock  *os.File
	files atomic.Int64 // counts the results of newName
}

// openStaging creates a staging folder inside the given folder. The caller must call close.
func openStaging(folder string) (*staging, error) {
	root, err := os.OpenRoot(folder)
	if err != nil {
		return nil, err
	}
	s, err := newStaging(root)
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return s, nil
}

func (s *staging) close() error { return cmp.Or(s.remove(), s.root.Close()) }

// newStaging removes the abandoned staging folders of root, and creates a new one.
func newStaging(root *os.Root) (*staging, error) {
	removeAbandoned(root)
	for {
		name := stagingPrefix + rand.Text()[:12]
		if err := root.Mkdir(name, 0o777); err != nil {
			return nil, err
		}
		s, err := lockStaging(root, name)
		if errors.Is(err, disk.ErrLocked) || errors.Is(err, fs.ErrNotExist) {
			continue // another process took it for abandoned
		}
		// Ignore the error of a file system without locks, where no other process removes the
		// folder.
		if s != nil {
			return s, nil
		}
		return nil, err
	}
}

// lockStaging takes the lock of a staging folder. If the file system has no locks, it returns the
// folder and an error.
func lockStaging(root *os.Root, name string) (*staging, error) {
	f, err := root.OpenFile(name+stagingLock, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	if err = disk.TryLock(f, disk.ExclusiveLock); err == nil {
		_, err = root.Lstat(name + stagingLock) // the last owner may have removed it
	}
	if errors.Is(err, disk.ErrLocked) || errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(err, f.Close())
	}
	return &staging{root: root, name: name, lock: f}, err
}

// removeAbandoned removes the staging folders whose locks nobody holds. It ignores errors, because
// a folder can belong to another user.
func removeAbandoned(root *os.Root) {
	top, err := root.Open(".")
	if err != nil {
		return
	}
	defer top.Close()
	for more := true; more; {
		names, err := top.Readdirnames(1024)
		more = err == nil
		for _, name := range names {
			if !strings.HasPrefix(name, stagingPrefix) {
				continue
			}
			if s, err := lockStaging(root, name); err == nil {
				_ = s.remove()
			} else if s != nil { // without locks, the folder may be in use
				_ = s.lock.Close()
			}
		}
	}
}

func (s *staging) newName() string { return s.name + "/" + strconv.FormatInt(s.files.Add(1), 10) }

// copyIn copies a file with its mode and time into the staging folder, syncs the copy, and returns
// its name.
func (s *staging) copyIn(path string) (string, error) {
	from, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return "", err
	}
	name := s.newName()
	to, err := s.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm())
	if err != nil {
		return "", err
	}
	_ = to.Chmod(info.Mode().Perm()) // the umask has reduced the mode
	_, err = io.Copy(to, from)
	_ = to.Chmod(info.Mode().Perm()) // some file systems have no modes, or refuse times
	_ = s.root.Chtimes(name, time.Time{}, info.ModTime())
	return name, cmp.Or(err, to.Sync(), to.Close())
}

// sync writes files or folders of the root to the disk. It skips those that have been removed.
func (s *staging) sync(names []string) error {
	if len(names) > maxSingleSyncs {
		if err := syncFileSystem(s.lock); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return s.syncEach(names)
}

// syncEach syncs each name separately, so the names can be on several file systems.
func (s *staging) syncEach(names []string) error {
	var g errgroup.Group
	g.SetLimit(parallelSyncs)
	for _, name := range names {
		g.Go(func() error { return s.syncOne(name) })
	}
	return g.Wait()
}

func (s *staging) syncOne(name string) error {
	f, err := os.Open(inFolder(s.root.Name(), name))
	if err == nil {
		err = cmp.Or(f.Sync(), f.Close())
	}
	cannotSync := errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) // as with folders on some file systems
	if cannotSync || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *staging) remove() error {
	err := s.root.RemoveAll(s.name)
	if err := s.lock.Close(); err != nil {
		return err
	}
	if err != nil { // try again: NFS keeps a folder while a file in it, such as the lock, is open
		return s.root.RemoveAll(s.name)
	}
	return nil
}
