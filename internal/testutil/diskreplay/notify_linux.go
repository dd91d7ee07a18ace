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

// reportedCalls contains the system calls that Go programs use to change files.
var reportedCalls = []uint32{
	unix.SYS_OPENAT, unix.SYS_WRITE, unix.SYS_PWRITE64, unix.SYS_FTRUNCATE, unix.SYS_FALLOCATE, unix.SYS_FSYNC,
	unix.SYS_FDATASYNC, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_UNLINKAT, unix.SYS_MKDIRAT, unix.SYS_LINKAT,
}

// refusedCalls contains system calls that cannot be recorded. Go programs use other calls if
// these fail.
var refusedCalls = []uint32{unix.SYS_COPY_FILE_RANGE, unix.SYS_SENDFILE, unix.SYS_SPLICE}

// handOverNotifications makes the kernel delay the reported system calls of this process
// until the process at the other end of the socket has answered.
func handOverNotifications(socket int) error {
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the system call
	// For each call, addRules adds a comparison and a return. Jf skips the return if the numbers
	// differ.
	addRules := func(calls []uint32, action uint32) {
		for _, call := range calls {
			program = append(program,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
				unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action})
		}
	}
	addRules(reportedCalls, unix.SECCOMP_RET_USER_NOTIF)
	addRules(refusedCalls, unix.SECCOMP_RET_ERRNO|uint32(unix.ENOSYS))
	program = append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	// A filter needs NO_NEW_PRIVS, which belongs to a thread, so both calls must run on the same
	// thread. TSYNC then extends the filter to all threads.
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
	id     uint64
	pid    uint32
	_      uint32
	number int32
	_      uint32
	_      uint64
	args   [6]uint64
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
	listener, err := receiveListener(socket)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(listener) }()
	for {
		const noTimeout = -1
		poll := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(poll, noTimeout); errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return nil, err
		}
		if poll[0].Revents&unix.POLLIN == 0 {
			return r.changes, nil // the last process with the filter has ended
		}
		var call notification
		if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&call)); err != nil {
			if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINTR) {
				continue // the thread was killed
			}
			return nil, err
		}
		if err := r.recordCall(&call); err != nil {
			return nil, err
		}
		answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer)); err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
	}
}

// receiveListener returns the file descriptor that handOverNotifications sends.
func receiveListener(socket *os.File) (fd int, err error) {
	rights := make([]byte, unix.CmsgSpace(4)) // room for one file descriptor
	n, _, _, _, err := unix.Recvmsg(int(socket.Fd()), make([]byte, 1), rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil || n == 0 {
		return 0, errors.Join(err, errors.New("the child ended before it could be recorded"))
	}
	messages, err := unix.ParseSocketControlMessage(rights)
	if err != nil {
		return 0, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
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

// add records a change of an absolute path, unless the path is outside the folder.
func (r *recorder) add(path string, c change) {
	if name, inside := relative(r.dir, path); inside {
		c.path = name
		r.changes = append(r.changes, c)
	}
}

// recordCall records the change that a system call is about to make, if it is inside the folder.
func (r *recorder) recordCall(call *notification) error {
	thread := threadID(call.pid)
	args := call.args // each case names them in their order
	switch uint32(call.number) {
	case unix.SYS_OPENAT: // folder, path, flags
		flags := int(args[2])
		if flags&(unix.O_CREAT|unix.O_TRUNC) == 0 {
			return nil
		}
		path, err := thread.readPath(args[0], args[1])
		if err != nil {
			return err
		}
		kind := create
		if flags&unix.O_TRUNC != 0 {
			kind = createOrEmpty
		}
		r.add(path, change{kind: kind})
		return nil
	case unix.SYS_MKDIRAT: // folder, path
		path, err := thread.readPath(args[0], args[1])
		r.add(path, change{kind: makeFolder})
		return err
	case unix.SYS_UNLINKAT: // folder, path
		path, err := thread.readPath(args[0], args[1])
		r.add(path, change{kind: remove})
		return err
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT: // old folder, old path, new folder, new path
		kind := rename
		if uint32(call.number) == unix.SYS_LINKAT {
			kind = link
		}
		from, err1 := thread.readPath(args[0], args[1])
		to, err2 := thread.readPath(args[2], args[3])
		to, _ = relative(r.dir, to)
		r.add(from, change{kind: kind, to: to})
		return errors.Join(err1, err2)
	}
	path := thread.pathOfFD(args[0]) // all remaining calls begin with a file descriptor
	if _, inside := relative(r.dir, path); !inside && path != r.marks {
		return nil
	}
	return r.recordFileCall(uint32(call.number), thread, path, args)
}

// recordFileCall records a call on an open file or folder.
func (r *recorder) recordFileCall(call uint32, thread threadID, path string, args [6]uint64) error {
	switch call {
	case unix.SYS_WRITE, unix.SYS_PWRITE64: // file, buffer, size, offset
		data, err := thread.readMemory(args[1], int(args[2]))
		if err != nil {
			return err
		}
		if path == r.marks {
			r.changes = append(r.changes, change{kind: mark, data: data})
			return nil
		}
		at := int64(args[3]) // only pwrite has an offset
		if call == unix.SYS_WRITE {
			if at, err = thread.position(args[0]); err != nil {
				return err
			}
		}
		r.add(path, change{kind: write, at: at, data: data})
	case unix.SYS_FTRUNCATE: // file, size
		r.add(path, change{kind: truncate, at: int64(args[1])})
	case unix.SYS_FALLOCATE:
		mode, at, size := args[1], int64(args[2]), int64(args[3])
		switch mode {
		case 0:
			r.add(path, change{kind: allocate, at: at, size: size})
		case unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE:
			r.add(path, change{kind: punch, at: at, size: size})
		case unix.FALLOC_FL_KEEP_SIZE: // changes no content
		default:
			return fmt.Errorf("fallocate of mode %d cannot be recorded", mode)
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

// threadID identifies a thread that is stopped in a system call. Its methods read from /proc what
// the arguments of that call refer to.
type threadID uint32

func (t threadID) procPath(rest ...string) string {
	return filepath.Join(append([]string{"/proc", strconv.Itoa(int(t))}, rest...)...)
}

// pathOfFD returns the path of an open file. If the file was removed, that path does not exist.
func (t threadID) pathOfFD(fd uint64) string {
	path, _ := os.Readlink(t.procPath("fd", strconv.Itoa(int(int32(fd)))))
	return path
}

// readPath returns the path argument at address, which is relative to an open folder.
func (t threadID) readPath(folder, address uint64) (string, error) {
	b, err := t.readMemory(address, unix.PathMax)
	if err != nil {
		return "", err
	}
	name, _, _ := strings.Cut(string(b), "\x00")
	if filepath.IsAbs(name) {
		return filepath.Clean(name), nil
	}
	base := t.pathOfFD(folder)
	if int32(folder) == unix.AT_FDCWD {
		base, err = os.Readlink(t.procPath("cwd"))
	}
	return filepath.Join(base, name), err
}

func (t threadID) readMemory(address uint64, size int) ([]byte, error) {
	f, err := os.Open(t.procPath("mem"))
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
func (t threadID) position(fd uint64) (int64, error) {
	b, err := os.ReadFile(t.procPath("fdinfo", strconv.Itoa(int(int32(fd)))))
	if err != nil {
		return 0, err
	}
	var at int64
	_, err = fmt.Sscanf(string(b), "pos: %d", &at)
	return at, err
}
