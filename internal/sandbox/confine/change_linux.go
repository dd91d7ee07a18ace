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
	byLink          // a path whose last link is not followed
	byFolderAndPath // a descriptor, and a path that begins there
)

// fileChange describes a system call that changes a file.
type fileChange struct {
	call     uint32
	naming   naming
	flagsArg int // index of the argument with AT_ flags, or noFlags
	// apply changes the file. args begin after those that name it.
	apply func(t target, args []uint64) error
}

// target is the open file of a request.
type target struct {
	*request
	broker   Broker
	path     string // in /proc/self/fd, so it leads to the open file whatever the caller renames
	realPath string
	stat     unix.Stat_t
}

// errUnreadableCall reports that the system keeps the broker from the memory or the descriptors of
// the caller.
var errUnreadableCall = errors.New("the call cannot be read")

const noFlags = -1

// metadataChanges are the system calls that change the mode, the owner or the times of a file.
var metadataChanges = append([]fileChange{
	{call: unix.SYS_FCHMOD, naming: byDescriptor, flagsArg: noFlags, apply: changeMode},
	{call: unix.SYS_FCHMODAT, naming: byFolderAndPath, flagsArg: noFlags, apply: changeMode},
	{call: unix.SYS_FCHMODAT2, naming: byFolderAndPath, flagsArg: 3, apply: changeMode},
	{call: unix.SYS_FCHOWN, naming: byDescriptor, flagsArg: noFlags, apply: changeOwner},
	{call: unix.SYS_FCHOWNAT, naming: byFolderAndPath, flagsArg: 4, apply: changeOwner},
	{call: unix.SYS_UTIMENSAT, naming: byFolderAndPath, flagsArg: 3, apply: changeTimes(time.Nanosecond)},
}, archChanges...)

// askBrokerFor adds rules that pass the calls to the broker.
func (f *filter) askBrokerFor(list []fileChange) {
	for _, c := range list {
		f.answer(ask, c.call)
	}
}

// fileChangeOf returns the description of a system call, and false if the call changes no file.
func fileChangeOf(call uint32) (fileChange, bool) {
	for _, list := range [][]fileChange{metadataChanges, attributeChanges} {
		if i := slices.IndexFunc(list, func(c fileChange) bool { return c.call == call }); i >= 0 {
			return list[i], true
		}
	}
	// The filter passes truncate to the broker only where Landlock is too old to govern it.
	return truncation, call == truncation.call
}

// carryOut opens the file that a request names, checks that the caller may change it, and makes the
// change.
func (b Broker) carryOut(listener int, r *request, c fileChange) error {
	fd, args, err := c.open(r)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_ID_VALID, unsafe.Pointer(&r.id)); err != nil {
		return err // the caller has ended, so c.open may have read another thread with its ID
	}
	fdPath := restrict.DescriptorPath(fd)
	var stat unix.Stat_t
	realPath, err := os.Readlink(fdPath)
	if err != nil || unix.Fstat(fd, &stat) != nil {
		return unix.EPERM
	}
	isPathReliable := leadsTo(realPath, &stat)
	// The broker's capabilities must not let the caller change another user's file.
	lendsPrivilege := int(stat.Uid) != os.Geteuid() && restrict.HasCapabilities()
	if !isPathReliable || lendsPrivilege || b.MayChange == nil || !b.MayChange(realPath) {
		b.recordDeviation(RefusedChange)
		return unix.EPERM
	}
	return c.apply(target{request: r, broker: b, path: fdPath, realPath: realPath, stat: stat}, args)
}

// leadsTo reports whether the path that /proc shows for an open file names that file for the broker
// too. It may not if the file lies in a mount that the caller has made.
func leadsTo(path string, file *unix.Stat_t) bool {
	if file.Nlink == 0 || !strings.HasPrefix(path, "/") {
		return true // deleted files and pipes have no path to check
	}
	var atPath unix.Stat_t
	return unix.Lstat(path, &atPath) == nil && atPath.Dev == file.Dev && atPath.Ino == file.Ino
}

// callerRelativePaths maps the path prefixes whose meaning depends on the process to their
// equivalents below /proc/PID. The broker must resolve them for the caller, not for itself.
var callerRelativePaths = map[string]string{"/proc/self/": "/", "/proc/thread-self/": "/", "/dev/fd/": "/fd/", "/dev/stdout": "/fd/1", "/dev/stderr": "/fd/2"}

// open opens the file that a request names, and returns the remaining arguments.
func (c fileChange) open(r *request) (fd int, args []uint64, err error) {
	args = r.args[:]
	var flags uint64
	if c.flagsArg != noFlags {
		flags = r.args[c.flagsArg]
	}
	callerFD := int32(unix.AT_FDCWD)
	if c.naming == byDescriptor || c.naming == byFolderAndPath {
		callerFD, args = int32(args[0]), args[1:]
	}
	path := ""
	if c.naming != byDescriptor {
		address := args[0]
		args = args[1:]
		meansDescriptor := address == 0 && callerFD != unix.AT_FDCWD // as utimensat permits
		if !meansDescriptor {
			if path, err = r.readString(address); err != nil {
				return 0, nil, err
			}
			if path == "" && flags&unix.AT_EMPTY_PATH == 0 {
				return 0, nil, unix.ENOENT
			}
		}
	}
	noFollow := c.naming == byLink || flags&unix.AT_SYMLINK_NOFOLLOW != 0
	fd, err = r.openAsCaller(callerFD, path, noFollow)
	return fd, args, err
}

// openAsCaller opens the file that a path means for the calling thread. A relative path begins at
// callerFD, which is a descriptor of the caller or AT_FDCWD. An empty path means callerFD itself.
func (r *request) openAsCaller(callerFD int32, path string, noFollow bool) (fd int, err error) {
	// A link through /proc/self would lead to the broker's own descriptors.
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_MAGICLINKS}
	if noFollow {
		how.Flags |= unix.O_NOFOLLOW
	}
	callerProc := "/proc/" + strconv.Itoa(int(r.thread))
	if strings.HasPrefix(path, "/") {
		for prefix, replacement := range callerRelativePaths {
			if rest, ok := strings.CutPrefix(path, prefix); ok {
				path = callerProc + replacement + rest
				how.Resolve = 0 // the links in /proc are now those of the caller
			}
		}
		return openat2(unix.AT_FDCWD, path, how)
	}
	basePath := callerProc + "/cwd"
	if callerFD != unix.AT_FDCWD {
		basePath = callerProc + "/fd/" + strconv.Itoa(int(callerFD))
	}
	base, err := unix.Open(basePath, unix.O_PATH|unix.O_CLOEXEC, 0)
	switch {
	case errors.Is(err, unix.ENOENT):
		return 0, unix.EBADF
	case errors.Is(err, unix.EACCES):
		return 0, errUnreadableCall
	case err != nil || path == "":
		return base, err
	}
	defer func() { _ = unix.Close(base) }()
	return openat2(base, path, how)
}

// read copies memory of the caller. The result is shorter if the memory ends.
func (r *request) read(address uint64, size int) ([]byte, error) {
	b := make([]byte, size)
	local := []unix.Iovec{{Base: &b[0], Len: uint64(size)}}
	remote := []unix.RemoteIovec{{Base: uintptr(address), Len: size}}
	n, err := unix.ProcessVMReadv(int(r.thread), local, remote, 0)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		return nil, errUnreadableCall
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

// readString copies a C string of the caller, such as a path.
func (r *request) readString(address uint64) (string, error) {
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
	const unchanged = -1
	user, group := int(int32(args[0])), int(int32(args[1]))
	if (user != unchanged && user != os.Geteuid()) || (group != unchanged && group != os.Getegid()) {
		t.broker.recordDeviation(OtherOwner)
	}
	groups, _ := os.Getgroups() // after an error, fewer groups are permitted
	sameUser := user == unchanged || user == int(t.stat.Uid)
	switch {
	case sameUser && (group == unchanged || group == int(t.stat.Gid)):
		return nil
	case sameUser && (group == os.Getegid() || slices.Contains(groups, group)):
		return unix.Chown(t.path, unchanged, group)
	case os.Geteuid() != 0:
		return unix.EPERM
	case t.broker.IsPrivate != nil && t.broker.IsPrivate(t.realPath):
		t.broker.recordDeviation(KeptOwner) // root is told that the call has succeeded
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
		const numberBytes = 8
		hasFraction := unit != time.Second
		timeBytes := numberBytes
		if hasFraction {
			timeBytes += numberBytes
		}
		var times [2]unix.Timespec // of the last access and the last modification
		b, err := t.readAll(args[0], len(times)*timeBytes)
		if err != nil {
			return err
		}
		for i := range times {
			times[i].Sec = int64(binary.NativeEndian.Uint64(b[i*timeBytes:]))
			if hasFraction {
				times[i].Nsec = int64(binary.NativeEndian.Uint64(b[i*timeBytes+numberBytes:])) * int64(unit)
			}
		}
		return unix.UtimesNanoAt(unix.AT_FDCWD, t.path, times[:], 0)
	}
}
