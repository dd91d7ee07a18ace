package diskreplay

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file records the system calls of a child process with seccomp user notification. The child
// installs a filter, and passes the filter's listener to the parent. The kernel then stops the
// child at each call that can change a file, until the parent has read the arguments from /proc.

// reported contains the system calls that Go programs use to change files.
var reported = []uint32{
	unix.SYS_OPENAT, unix.SYS_WRITE, unix.SYS_PWRITE64, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_FSYNC,
	unix.SYS_FDATASYNC, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_UNLINKAT, unix.SYS_MKDIRAT, unix.SYS_LINKAT,
}

// refused contains system calls that cannot be recorded. Go programs use other calls if
// these fail.
var refused = []uint32{unix.SYS_COPY_FILE_RANGE, unix.SYS_SENDFILE, unix.SYS_SPLICE}

// handOverNotifications makes the kernel delay the reported system calls of this process
// until the process at the other end of the socket has answered.
func handOverNotifications(socket int) error {
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the system call
	// For each call, answer adds a comparison and a return. Jf skips the return if the numbers
	// differ.
	answer := func(calls []uint32, with uint32) {
		for _, call := range calls {
			program = append(program,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
				unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: with})
		}
	}
	answer(reported, unix.SECCOMP_RET_USER_NOTIF)
	answer(refused, unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS))
	program = append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	filter := unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_TSYNC|unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	if err := unix.Sendmsg(socket, []byte{0}, unix.UnixRights(int(fd)), nil, 0); err != nil {
		return err
	}
	return errors.Join(unix.Close(int(fd)), unix.Close(socket))
}

// notification is struct seccomp_notif, and response is struct seccomp_notif_resp.
type notification struct {
	id    uint64
	pid   uint32
	_     uint32
	call  int32
	_     uint32
	_     uint64
	parms [6]uint64
}

type response struct {
	id    uint64
	_     int64
	_     int32
	flags uint32
}

// listen receives the notification listener from the child. It lets each system call
// continue after the recorder has recorded it.
func listen(socket *os.File, r *recorder) ([]change, error) {
	rights := make([]byte, unix.CmsgSpace(4))
	n, _, _, _, err := unix.Recvmsg(int(socket.Fd()), make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil || n == 0 {
		return nil, errors.Join(err, errors.New("the child ended before it could be recorded"))
	}
	messages, err := unix.ParseSocketControlMessage(rights)
	if err != nil {
		return nil, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fds[0]) }()
	for {
		poll := []unix.PollFd{{Fd: int32(fds[0]), Events: unix.POLLIN}}
		if _, err := unix.Poll(poll, -1); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return nil, err
		}
		if poll[0].Revents&unix.POLLIN == 0 {
			return r.changes, nil // the last process with the filter has ended
		}
		var call notification
		if err := ioctl(fds[0], unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)); err != nil {
			if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINTR) {
				continue // the thread was killed
			}
			return nil, err
		}
		if err := r.see(&call); err != nil {
			return nil, err
		}
		answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if err := ioctl(fds[0], unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer)); err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
	}
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}

// recorder converts system calls to changes of the folder.
type recorder struct {
	dir, marks string // paths of the recorded folder, and of the file that receives the marks
	changes    []change
}

func (r *recorder) add(path string, c change) {
	if name, inside := relative(r.dir, path); inside {
		c.path = name
		r.changes = append(r.changes, c)
	}
}

// see records the change that a system call is about to make, if it is inside the folder.
func (r *recorder) see(call *notification) error {
	p := processID(call.pid)
	a := call.parms // the arguments, in the order of each call's manual page
	switch uint32(call.call) {
	case unix.SYS_OPENAT:
		flags := int(a[2])
		if flags&(unix.O_CREAT|unix.O_TRUNC) == 0 {
			return nil
		}
		path, err := p.path(a[0], a[1])
		if err == nil && flags&unix.O_TRUNC != 0 {
			r.add(path, change{kind: clear})
		} else if err == nil {
			r.add(path, change{kind: create})
		}
		return err
	case unix.SYS_MKDIRAT:
		path, err := p.path(a[0], a[1])
		r.add(path, change{kind: makeFolder})
		return err
	case unix.SYS_UNLINKAT:
		path, err := p.path(a[0], a[1])
		r.add(path, change{kind: remove})
		return err
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT:
		kind := rename
		if uint32(call.call) == unix.SYS_LINKAT {
			kind = link
		}
		from, err1 := p.path(a[0], a[1])
		to, err2 := p.path(a[2], a[3])
		to, _ = relative(r.dir, to)
		r.add(from, change{kind: kind, to: to})
		return errors.Join(err1, err2)
	}
	path := p.open(a[0]) // all remaining calls begin with a file descriptor
	if _, inside := relative(r.dir, path); !inside && path != r.marks {
		return nil
	}
	return r.seeFile(uint32(call.call), p, path, a)
}

// seeFile records a call on an open file or folder.
func (r *recorder) seeFile(call uint32, p processID, path string, a [6]uint64) error {
	switch call {
	case unix.SYS_WRITE, unix.SYS_PWRITE64:
		data, err := p.memory(a[1], int(a[2]))
		if err != nil {
			return err
		}
		if path == r.marks {
			r.changes = append(r.changes, change{kind: mark, data: data})
			return nil
		}
		at := int64(a[3]) // only pwrite has an offset
		if call == unix.SYS_WRITE {
			if at, err = p.position(a[0]); err != nil {
				return err
			}
		}
		r.add(path, change{kind: write, at: at, data: data})
	case unix.SYS_FTRUNCATE:
		r.add(path, change{kind: truncate, at: int64(a[1])})
	case unix.SYS_FALLOCATE:
		switch a[1] {
		case 0:
			r.add(path, change{kind: allocate, at: int64(a[2]), size: int64(a[3])})
		case unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE:
			r.add(path, change{kind: punch, at: int64(a[2]), size: int64(a[3])})
		case unix.FALLOC_FL_KEEP_SIZE: // changes no content
		default:
			return fmt.Errorf("fallocate of mode %d cannot be recorded", a[1])
		}
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			r.add(path, change{kind: syncFolder})
			return nil
		}
		r.add(path, change{kind: syncFile})
	}
	return nil
}

// processID reads the arguments of a system call. Its value is the ID of the thread that
// makes the call.
type processID uint32

func (p processID) proc(rest ...string) string {
	return filepath.Join(append([]string{"/proc", strconv.Itoa(int(p))}, rest...)...)
}

// open returns the path of an open file. If the file was removed, that path does not exist.
func (p processID) open(fd uint64) string {
	path, _ := os.Readlink(p.proc("fd", strconv.Itoa(int(int32(fd)))))
	return path
}

// path returns the path argument at address, which is relative to an open folder.
func (p processID) path(folder, address uint64) (string, error) {
	b, err := p.memory(address, unix.PathMax)
	if err != nil {
		return "", err
	}
	name, _, _ := strings.Cut(string(b), "\x00")
	if filepath.IsAbs(name) {
		return filepath.Clean(name), nil
	}
	base := p.open(folder)
	if int32(folder) == unix.AT_FDCWD {
		base, err = os.Readlink(p.proc("cwd"))
	}
	return filepath.Join(base, name), err
}

func (p processID) memory(address uint64, size int) ([]byte, error) {
	f, err := os.Open(p.proc("mem"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, size)
	n, err := f.ReadAt(b, int64(address))
	if n > 0 && size == unix.PathMax { // a path, whose length is unknown
		err = nil // it may end just before the end of the mapped memory
	}
	return b[:n], err
}

// position returns the offset at which the next write to a file begins.
func (p processID) position(fd uint64) (int64, error) {
	b, err := os.ReadFile(p.proc("fdinfo", strconv.Itoa(int(int32(fd)))))
	if err != nil {
		return 0, err
	}
	var at int64
	_, err = fmt.Sscanf(string(b), "pos: %d", &at)
	return at, err
}
