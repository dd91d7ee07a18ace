//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Broker decides the system calls that a filter cannot judge by their arguments. It runs outside
// the sandbox. A function that is nil refuses.
type Broker struct {
	// MayChange reports whether the mode, the owner, the times and the attributes of the file at
	// this real path can change.
	MayChange func(path string) bool
	// IsPrivate reports whether the file at this real path vanishes with the task. Root's attempts
	// to give such a file away succeed without an effect. tar and cp then work, and root needs no
	// privileges to go on using the file.
	IsPrivate func(path string) bool
	// OnDeviation, unless it is nil, learns of a deviation, an answer that differs from the
	// kernel's, before the caller gets its answer.
	OnDeviation func(Deviations)
	// MayReach reports whether a process or thread may be signalled, or have its limits, priority
	// or CPU affinity changed. A number below -1 stands for a process group.
	MayReach func(pid int) bool
	// MayExecute reports whether this thread of a program can replace its process with an
	// executable.
	MayExecute func(thread int) bool
	// MayStartThread reports whether a program can have another thread.
	MayStartThread func() bool
}

// request is struct seccomp_notif. Its thread waits for the response.
type request struct {
	id            uint64
	thread, flags uint32
	call, arch    uint32
	instruction   uint64
	args          [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	value int64
	errno int32 // negative
	flags uint32
}

// Serve answers the calls of a listener until all its processes have ended, and closes it.
func (b Broker) Serve(listener int) {
	_ = unix.SetNonblock(listener, true) // so that waiting needs no thread
	file := os.NewFile(uintptr(listener), "seccomp")
	defer file.Close()
	raw, _ := file.SyscallConn() // it fails only for nil
	_ = raw.Read(func(uintptr) (ended bool) {
		for {
			state := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
			if n, err := unix.Poll(state, 0); err != nil || n == 0 {
				if errors.Is(err, unix.EINTR) {
					continue
				}
				return err != nil // false waits until the listener is readable again
			}
			if state[0].Revents&(unix.POLLHUP|unix.POLLNVAL) != 0 {
				return true
			}
			// Both calls fail if a signal has interrupted the thread.
			if r := new(request); state[0].Revents&unix.POLLIN != 0 && control(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(r)) == nil {
				_ = control(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(new(b.answer(listener, r))))
			}
		}
	})
}

func control(listener int, operation uintptr, argument unsafe.Pointer) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), operation, uintptr(argument)); errno {
		case 0:
			return nil
		case unix.EINTR: // try again
		default:
			return errno
		}
	}
}

func (b Broker) recordDeviation(e Deviations) {
	if b.OnDeviation != nil {
		b.OnDeviation(e)
	}
}

// answer decides one system call. The broker carries out a change of a file itself. For other calls
// it only tells the kernel whether to continue.
func (b Broker) answer(listener int, r *request) response {
	var permitted bool
	if c, ok := changeOf(r.call); ok {
		err := b.carryOut(listener, r, c)
		if errors.Is(err, errUnread) {
			b.recordDeviation(UnreadCall)
		}
		errno, ok := errors.AsType[unix.Errno](err)
		if err != nil && !ok {
			errno = unix.EPERM
		}
		return response{id: r.id, errno: -int32(errno)}
	}
	switch r.call {
	case unix.SYS_EXECVE:
		permitted = b.MayExecute != nil && b.MayExecute(int(r.thread))
	case unix.SYS_CLONE:
		permitted = b.MayStartThread != nil && b.MayStartThread()
	default:
		// The call signals or adjusts another process. index is the argument with its ID.
		index, isSignal := signalCalls[r.call]
		if i := slices.IndexFunc(adjustments, func(a adjustment) bool { return a.call == r.call }); !isSignal && i >= 0 {
			index = int(adjustments[i].pid)
		}
		pid := int(int32(r.args[index]))
		permitted = b.MayReach != nil && pid != -1 && b.MayReach(pid) // -1 stands for all processes.
		// Scripts poll with "kill -0" until a process is gone, so a missing one must give ESRCH.
		if !permitted && pid != -1 && errors.Is(unix.Kill(pid, 0), unix.ESRCH) {
			return response{id: r.id, errno: -int32(unix.ESRCH)}
		}
	}
	if !permitted {
		return response{id: r.id, errno: -int32(unix.EPERM)}
	}
	return response{id: r.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE} // safe, as the decision depends on no memory of the caller
}
