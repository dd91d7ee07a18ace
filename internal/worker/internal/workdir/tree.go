package workdir

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the system calls with which the package reads and removes trees that the user's
// code controls. They work relative to the descriptor of a folder (the parameter dir), and never
// follow a link, so a call cannot lead the worker out of its folder.

// bufferBytes is the greatest size of a buffer for copying.
const bufferBytes = 128 << 10

// Permissions that the worker needs for a folder. A call may have taken them away.
const (
	permToRead   = 0o500
	permToChange = 0o700
)

// stamp is the state of a file's inode.
type stamp struct {
	id                fileID
	mode, uid, gid    uint32
	size              int64
	modified, changed int64 // mtime and ctime, in nanoseconds
}

type fileID struct{ device, inode uint64 }

func stampOf(s *unix.Stat_t) stamp {
	return stamp{
		id:   fileID{device: widen(s.Dev), inode: s.Ino},
		mode: uint32(widen(s.Mode)), uid: s.Uid, gid: s.Gid,
		size: s.Size, modified: s.Mtim.Nano(), changed: s.Ctim.Nano(),
	}
}

// widen converts a field whose type depends on the system.
func widen[T ~int32 | ~int64 | ~uint16 | ~uint32 | ~uint64](n T) uint64 { return uint64(n) }

func (s stamp) isFolder() bool { return s.mode&unix.S_IFMT == unix.S_IFDIR }
func (s stamp) isFile() bool   { return s.mode&unix.S_IFMT == unix.S_IFREG }

// fileType returns the type of a file that is neither regular nor a folder.
func (s stamp) fileType() fs.FileMode {
	switch s.mode & unix.S_IFMT {
	case unix.S_IFLNK:
		return fs.ModeSymlink
	case unix.S_IFIFO:
		return fs.ModeNamedPipe
	case unix.S_IFSOCK:
		return fs.ModeSocket
	case unix.S_IFCHR, unix.S_IFBLK:
		return fs.ModeDevice
	}
	return 0
}

// backdatedNow returns the modification time for a file that the worker has written. Any later
// write changes it, even within one tick of the file system's clock.
func backdatedNow() time.Time { return time.Now().Add(-5 * time.Second) }

// retryOnEINTR calls a system call again after an interruption.
func retryOnEINTR(call func() error) error {
	for {
		if err := call(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

func statAt(dir int, name string, s *unix.Stat_t) error {
	return pathError("stat", name, retryOnEINTR(func() error { return unix.Fstatat(dir, name, s, unix.AT_SYMLINK_NOFOLLOW) }))
}

// stampAt returns the stamp of a file. It does not follow a link.
func stampAt(dir int, name string) (stamp, error) {
	var s unix.Stat_t
	err := statAt(dir, name, &s)
	return stampOf(&s), err
}

func stampOfOpen(fd int) (stamp, error) {
	var s unix.Stat_t
	err := retryOnEINTR(func() error { return unix.Fstat(fd, &s) })
	return stampOf(&s), os.NewSyscallError("fstat", err)
}

// openAt opens a file for reading. It neither follows a link nor waits for a pipe.
func openAt(dir int, name string, flags int) (fd int, err error) {
	err = retryOnEINTR(func() error {
		fd, err = unix.Openat(dir, name, flags|unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		return err
	})
	return fd, pathError("open", name, err)
}

// openFolder is a folder with a descriptor.
type openFolder struct {
	fd int
	stamp
}

// enterFolder opens a folder, and gives its owner the permissions that are needed. It does not
// follow a link.
func enterFolder(dir int, name string, needed uint32) (openFolder, error) {
	fd, err := openAt(dir, name, unix.O_DIRECTORY)
	if errors.Is(err, unix.EACCES) && chmodAt(dir, name, permToChange) == nil {
		fd, err = openAt(dir, name, unix.O_DIRECTORY)
	}
	if err != nil {
		return openFolder{}, err
	}
	f := openFolder{fd: fd}
	if f.stamp, err = stampOfOpen(fd); err == nil && f.mode&needed != needed {
		f.mode |= needed
		err = pathError("chmod", name, unix.Fchmod(fd, f.mode&^unix.S_IFMT))
	}
	if err != nil {
		f.close()
	}
	return f, err
}

func (f openFolder) close() { _ = unix.Close(f.fd) } // nothing was written

// each calls visit for each name in the folder, in any order. visit can remove its name. Names that
// have vanished meanwhile are no error.
func (f openFolder) each(visit func(name string) error) error {
	var names []string
	for buffer := make([]byte, 4096); ; {
		var n int
		err := retryOnEINTR(func() (err error) {
			n, err = unix.ReadDirent(f.fd, buffer)
			return err
		})
		if err != nil || n <= 0 {
			return os.NewSyscallError("getdents", err)
		}
		_, _, names = unix.ParseDirent(buffer[:n], -1, names[:0])
		for _, name := range names {
			if err := visit(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
}

// reset gives a folder the owner and the permissions of another one, and removes the extended
// attributes that a call can set.
func (f openFolder) reset(like stamp) error {
	if n, err := unix.Flistxattr(f.fd, nil); err == nil && n > 0 {
		list := make([]byte, n)
		n, _ = unix.Flistxattr(f.fd, list) // it fails if a process has just added one
		for name := range strings.SplitSeq(string(list[:max(n, 0)]), "\x00") {
			if strings.HasPrefix(name, "user.") || strings.HasPrefix(name, "system.posix_acl") {
				_ = unix.Fremovexattr(f.fd, name) // it fails if a process has just removed it
			}
		}
	}
	if f.uid != like.uid || f.gid != like.gid {
		if err := unix.Fchown(f.fd, int(like.uid), int(like.gid)); err != nil {
			return os.NewSyscallError("fchown", err)
		}
	}
	if f.mode != like.mode {
		return os.NewSyscallError("fchmod", unix.Fchmod(f.fd, like.mode&^unix.S_IFMT))
	}
	return nil
}

// Limits of removeAll.
const (
	removeDepth = 32 // folders that are open at the same time
	removeTries = 8  // passes over a tree in which files keep appearing
)

// removeAll removes a file or a tree of any depth, whatever its permissions are. It follows no link
// and enters no other file system. A missing file is no error.
func removeAll(dir int, name string) error {
	for tries := 0; ; {
		err := removeOne(dir, name)
		if !isNotEmpty(err) || tries == removeTries {
			return err
		}
		top, err := enterFolder(dir, name, permToChange)
		if err != nil {
			return err
		}
		r := remover{top: top}
		err = r.removeEntries(top, 0)
		top.close()
		if err != nil {
			return err
		}
		if !r.moved { // a pass that has moved a deep folder does not count
			tries++
		}
	}
}

// removeOne removes a file or an empty folder.
func removeOne(dir int, name string) error {
	err := retryOnEINTR(func() error { return unix.Unlinkat(dir, name, unix.AT_REMOVEDIR) })
	if errors.Is(err, unix.ENOTDIR) {
		err = retryOnEINTR(func() error { return unix.Unlinkat(dir, name, 0) })
	}
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return pathError("remove", name, err)
}

// isNotEmpty reports whether a removal has failed because the folder is not empty.
func isNotEmpty(err error) bool { return errors.Is(err, unix.ENOTEMPTY) || errors.Is(err, unix.EEXIST) }

// remover makes one pass over a tree. It moves the folders that are too deep to the top, for the
// next pass.
type remover struct {
	top   openFolder
	moved bool
}

func (r *remover) removeEntries(f openFolder, depth int) error {
	return f.each(func(name string) error {
		// Only a folder with entries needs more work. A mount point gives another error, so it is
		// not entered.
		if err := removeOne(f.fd, name); !isNotEmpty(err) {
			return err
		}
		child, err := enterFolder(f.fd, name, permToChange)
		if err != nil {
			return err
		}
		defer child.close()
		if depth == removeDepth {
			r.moved = true
			return pathError("rename", name, unix.Renameat(f.fd, name, r.top.fd, rand.Text()))
		}
		if err := r.removeEntries(child, depth+1); err != nil {
			return err
		}
		if err := removeOne(f.fd, name); !isNotEmpty(err) {
			return err
		}
		return nil // the next pass removes what has appeared meanwhile
	})
}
