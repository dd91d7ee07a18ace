//go:build linux && (amd64 || arm64)

package confine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file changes the modes, owners and times of files for a confined process. If the broker only checked the
// path, the process could replace it before the kernel reads it. So the broker opens the file, checks the open
// file, and changes that.

// naming is the way in which the first arguments of a call name a file.
type naming int

const (
	byDescriptor naming = iota
	byPath
	byLink   // a path whose last link is not followed
	byFolder // a descriptor, and a path that begins there
)

// change describes a system call that changes a file.
type change struct {
	call   uint32
	naming naming
	flags  int // index of the argument with AT_ flags
	// apply changes the file at path. args begin after those that name the file.
	apply func(r *request, path string, args []uint64) error
}

const noFlags = -1

var changes = append([]change{
	{unix.SYS_FCHMOD, byDescriptor, noFlags, changeMode},
	{unix.SYS_FCHMODAT, byFolder, noFlags, changeMode},
	{unix.SYS_FCHMODAT2, byFolder, 3, changeMode},
	{unix.SYS_FCHOWN, byDescriptor, noFlags, changeOwner},
	{unix.SYS_FCHOWNAT, byFolder, 4, changeOwner},
	{unix.SYS_UTIMENSAT, byFolder, 3, changeTimes(time.Nanosecond)},
}, archChanges...)

func (f *filter) askForChanges() {
	for _, c := range changes {
		f.answer(ask, c.call)
	}
}

func changeOf(call uint32) (change, bool) {
	if i := slices.IndexFunc(changes, func(c change) bool { return c.call == call }); i >= 0 {
		return changes[i], true
	}
	return truncation, call == truncation.call
}

func (c change) carryOut(listener int, r *request, permitted func(path string) bool) error {
	fd, args, err := c.open(r)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := control(listener, unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&r.id)); err != nil {
		return err // the number of the thread may belong to another one by now
	}
	opened := "/proc/self/fd/" + strconv.Itoa(fd)
	var file, named unix.Stat_t
	path, err := os.Readlink(opened)
	if err != nil || unix.Fstat(fd, &file) != nil {
		return unix.EPERM
	}
	// A file in a mount of the caller's own would show a misleading path.
	known := file.Nlink == 0 || !strings.HasPrefix(path, "/") || unix.Lstat(path, &named) == nil && named.Dev == file.Dev && named.Ino == file.Ino
	lendsPrivilege := os.Geteuid() == 0 && file.Uid != 0
	if !known || lendsPrivilege || permitted == nil || !permitted(path) {
		return unix.EPERM
	}
	return c.apply(r, opened, args)
}

// ownPaths has the beginnings of the paths that differ for each process, and what they mean in its folder in /proc.
var ownPaths = map[string]string{"/proc/self/": "/", "/proc/thread-self/": "/", "/dev/fd/": "/fd/", "/dev/stdout": "/fd/1", "/dev/stderr": "/fd/2"}

// open opens the file that a request names, and returns the remaining arguments.
func (c change) open(r *request) (fd int, args []uint64, err error) {
	start, args, flags := int32(unix.AT_FDCWD), r.args[:], uint64(0)
	if c.flags != noFlags {
		flags = r.args[c.flags]
	}
	if c.naming == byDescriptor || c.naming == byFolder {
		start, args = int32(args[0]), args[1:]
	}
	path := ""
	if c.naming != byDescriptor {
		if address := args[0]; address != 0 || start == unix.AT_FDCWD { // utimensat takes nil for the descriptor itself
			if path, err = r.readPath(address); err != nil {
				return 0, nil, err
			} else if path == "" && flags&unix.AT_EMPTY_PATH == 0 {
				return 0, nil, unix.ENOENT
			}
		}
		args = args[1:]
	}
	// A link through /proc/self would lead to the broker's own descriptors.
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS}
	if path != "" && (c.naming == byLink || flags&unix.AT_SYMLINK_NOFOLLOW != 0) {
		how.Flags |= unix.O_NOFOLLOW
	}
	process := "/proc/" + strconv.Itoa(int(r.thread))
	if strings.HasPrefix(path, "/") {
		for own, meant := range ownPaths {
			if rest, ok := strings.CutPrefix(path, own); ok {
				path, how.Resolve = process+meant+rest, 0
			}
		}
		fd, err = unix.Openat2(unix.AT_FDCWD, path, how)
		return fd, args, err
	}
	from := process + "/cwd"
	if start != unix.AT_FDCWD {
		from = process + "/fd/" + strconv.Itoa(int(start))
	}
	if fd, err = unix.Open(from, unix.O_PATH|unix.O_CLOEXEC, 0); errors.Is(err, unix.ENOENT) {
		return 0, nil, unix.EBADF
	} else if err != nil || path == "" {
		return fd, args, err
	}
	folder := fd
	defer func() { _ = unix.Close(folder) }()
	fd, err = unix.Openat2(folder, path, how)
	return fd, args, err
}

// read copies memory of the caller. The result is shorter if the memory ends.
func (r *request) read(address uint64, size int) ([]byte, error) {
	b := make([]byte, size)
	n, err := unix.ProcessVMReadv(int(r.thread), []unix.Iovec{{Base: &b[0], Len: uint64(size)}}, []unix.RemoteIovec{{Base: uintptr(address), Len: size}}, 0)
	return b[:max(n, 0)], err
}

func (r *request) readPath(address uint64) (string, error) {
	b, err := r.read(address, unix.PathMax)
	if path, _, ok := bytes.Cut(b, []byte{0}); ok || err != nil {
		return string(path), err
	}
	return "", unix.ENAMETOOLONG
}

// changeMode never lets a file run with the rights of its owner or group.
func changeMode(_ *request, path string, args []uint64) error {
	mode := uint32(args[0]) & 0o7777
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFDIR {
		mode &^= unix.S_ISUID | unix.S_ISGID
	}
	return unix.Chmod(path, mode)
}

// changeOwner does only what needs no privileges.
func changeOwner(_ *request, path string, args []uint64) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return err
	}
	user, group := int(int32(args[0])), int(int32(args[1]))
	groups, _ := os.Getgroups() // after an error, fewer groups are permitted
	switch {
	case user != -1 && user != int(st.Uid):
		return unix.EPERM
	case group == -1 || group == int(st.Gid):
		return nil
	case group != os.Getegid() && !slices.Contains(groups, group):
		return unix.EPERM
	}
	return unix.Chown(path, -1, group)
}

// changeTimes returns the function for a call whose two times have fractions of this unit, or none for a second.
func changeTimes(unit time.Duration) func(*request, string, []uint64) error {
	return func(r *request, path string, args []uint64) error {
		if args[0] == 0 {
			return unix.UtimesNanoAt(unix.AT_FDCWD, path, nil, 0)
		}
		size := 16
		if unit == time.Second {
			size = 8
		}
		b, err := r.read(args[0], 2*size)
		if err != nil || len(b) < 2*size {
			return unix.EFAULT
		}
		var times [2]unix.Timespec
		for i := range times {
			times[i].Sec = int64(binary.NativeEndian.Uint64(b[i*size:]))
			if unit != time.Second {
				times[i].Nsec = int64(binary.NativeEndian.Uint64(b[i*size+8:])) * int64(unit)
			}
		}
		return unix.UtimesNanoAt(unix.AT_FDCWD, path, times[:], 0)
	}
}
