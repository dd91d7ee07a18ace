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

	"farm/internal/sandbox/restrict"
)

// This file changes the modes, owners and times of files for a confined process. If the broker only
// checked the path, the process could replace it before the kernel reads it. So the broker opens
// the file, checks the open file, and changes that.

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
	// apply changes the file. args begin after those that name it.
	apply func(t target, args []uint64) error
}

// target is the open file of a request.
type target struct {
	*request
	broker   Broker
	path     string // leads to the open file
	realPath string
	stat     unix.Stat_t
}

// errUnread reports that the system keeps the broker from the memory or the descriptors of the
// caller.
var errUnread = errors.New("the call cannot be read")

const noFlags = -1

var changes = append([]change{
	{unix.SYS_FCHMOD, byDescriptor, noFlags, changeMode},
	{unix.SYS_FCHMODAT, byFolder, noFlags, changeMode},
	{unix.SYS_FCHMODAT2, byFolder, 3, changeMode},
	{unix.SYS_FCHOWN, byDescriptor, noFlags, changeOwner},
	{unix.SYS_FCHOWNAT, byFolder, 4, changeOwner},
	{unix.SYS_UTIMENSAT, byFolder, 3, changeTimes(time.Nanosecond)},
}, archChanges...)

// askFor adds rules that pass the calls to the broker.
func (f *filter) askFor(list []change) {
	for _, c := range list {
		f.answer(ask, c.call)
	}
}

func changeOf(call uint32) (change, bool) {
	for _, list := range [][]change{changes, attributeChanges} {
		if i := slices.IndexFunc(list, func(c change) bool { return c.call == call }); i >= 0 {
			return list[i], true
		}
	}
	// The filter passes truncate to the broker only where Landlock is too old to govern it.
	return truncation, call == truncation.call
}

// carryOut opens the file that a request names, checks that the caller may change it, and makes the
// change.
func (b Broker) carryOut(listener int, r *request, c change) error {
	fd, args, err := c.open(r)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := control(listener, unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&r.id)); err != nil {
		return err // the number of the thread may belong to another one by now
	}
	opened := restrict.DescriptorPath(fd)
	var file, named unix.Stat_t
	path, err := os.Readlink(opened)
	if err != nil || unix.Fstat(fd, &file) != nil {
		return unix.EPERM
	}
	// The path of a file in a mount that the caller has made would mislead, so the path must lead
	// to the same file here. Deleted files and pipes have no path to check.
	known := file.Nlink == 0 || !strings.HasPrefix(path, "/") || unix.Lstat(path, &named) == nil && named.Dev == file.Dev && named.Ino == file.Ino
	// The broker's capabilities must not let the caller change another user's file.
	lendsPrivilege := int(file.Uid) != os.Geteuid() && restrict.HasCapabilities()
	if !known || lendsPrivilege || b.MayChange == nil || !b.MayChange(path) {
		b.recordDeviation(RefusedChange)
		return unix.EPERM
	}
	return c.apply(target{r, b, opened, path, file}, args)
}

// ownPaths maps the path prefixes whose meaning depends on the process to their equivalents below
// /proc/PID. The broker must resolve them for the caller, not for itself.
var ownPaths = map[string]string{"/proc/self/": "/", "/proc/thread-self/": "/", "/dev/fd/": "/fd/", "/dev/stdout": "/fd/1", "/dev/stderr": "/fd/2"}

// open opens the file that a request names, and returns the remaining arguments.
func (c change) open(r *request) (fd int, args []uint64, err error) {
	// start is the caller's descriptor at which a relative path begins.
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
			if path, err = r.readText(address); err != nil {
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
		fd, err = openWith(unix.AT_FDCWD, path, how)
		return fd, args, err
	}
	from := process + "/cwd"
	if start != unix.AT_FDCWD {
		from = process + "/fd/" + strconv.Itoa(int(start))
	}
	if fd, err = unix.Open(from, unix.O_PATH|unix.O_CLOEXEC, 0); errors.Is(err, unix.ENOENT) {
		return 0, nil, unix.EBADF
	} else if errors.Is(err, unix.EACCES) {
		return 0, nil, errUnread
	} else if err != nil || path == "" {
		return fd, args, err
	}
	folder := fd
	defer func() { _ = unix.Close(folder) }()
	fd, err = openWith(folder, path, how)
	return fd, args, err
}

// read copies memory of the caller. The result is shorter if the memory ends.
func (r *request) read(address uint64, size int) ([]byte, error) {
	b := make([]byte, size)
	n, err := unix.ProcessVMReadv(int(r.thread), []unix.Iovec{{Base: &b[0], Len: uint64(size)}}, []unix.RemoteIovec{{Base: uintptr(address), Len: size}}, 0)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		return nil, errUnread
	}
	return b[:max(n, 0)], err
}

// readAll is like read, but fails if the memory ends.
func (r *request) readAll(address uint64, size int) ([]byte, error) {
	if size == 0 {
		return nil, nil
	}
	b, err := r.read(address, size)
	if err == nil && len(b) < size {
		return nil, unix.EFAULT
	}
	return b, err
}

// readText returns a path or a name.
func (r *request) readText(address uint64) (string, error) {
	b, err := r.read(address, unix.PathMax)
	if path, _, ok := bytes.Cut(b, []byte{0}); ok || err != nil {
		return string(path), err
	}
	return "", unix.ENAMETOOLONG
}

// changeMode carries out chmod. It never lets a file run with the rights of its owner or group.
func changeMode(t target, args []uint64) error {
	const setID = unix.S_ISUID | unix.S_ISGID
	mode := uint32(args[0]) & 0o7777
	if mode&setID != 0 && t.stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		t.broker.recordDeviation(DroppedSetID)
		mode &^= setID
	}
	return unix.Chmod(t.path, mode)
}

// changeOwner carries out chown, as far as that needs no privileges.
func changeOwner(t target, args []uint64) error {
	user, group := int(int32(args[0])), int(int32(args[1])) // -1 keeps the present one
	if user != -1 && user != os.Geteuid() || group != -1 && group != os.Getegid() {
		t.broker.recordDeviation(OtherOwner)
	}
	groups, _ := os.Getgroups() // after an error, fewer groups are permitted
	sameUser := user == -1 || user == int(t.stat.Uid)
	switch {
	case sameUser && (group == -1 || group == int(t.stat.Gid)):
		return nil
	case sameUser && (group == os.Getegid() || slices.Contains(groups, group)):
		return unix.Chown(t.path, -1, group)
	case os.Geteuid() != 0:
		return unix.EPERM
	case t.broker.IsPrivate != nil && t.broker.IsPrivate(t.realPath):
		t.broker.recordDeviation(KeptOwner)
		return nil
	}
	t.broker.recordDeviation(RefusedOwner)
	return unix.EPERM
}

// changeTimes returns the function that applies a call such as utimes. The call has two times, each
// in seconds and a fraction in the given unit. If the unit is a second, there is no fraction.
func changeTimes(unit time.Duration) func(target, []uint64) error {
	return func(t target, args []uint64) error {
		if args[0] == 0 { // a nil pointer means the present time
			return unix.UtimesNanoAt(unix.AT_FDCWD, t.path, nil, 0)
		}
		size := 16
		if unit == time.Second {
			size = 8
		}
		b, err := t.readAll(args[0], 2*size)
		if err != nil {
			return err
		}
		var times [2]unix.Timespec
		for i := range times {
			times[i].Sec = int64(binary.NativeEndian.Uint64(b[i*size:]))
			if unit != time.Second {
				times[i].Nsec = int64(binary.NativeEndian.Uint64(b[i*size+8:])) * int64(unit)
			}
		}
		return unix.UtimesNanoAt(unix.AT_FDCWD, t.path, times[:], 0)
	}
}
