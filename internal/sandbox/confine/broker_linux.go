//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Broker decides the system calls that a seccomp filter cannot judge by their arguments. The kernel
// blocks the calling thread, and passes the call to the broker, which runs outside the sandbox. The
// fields are the broker's policy. A May function that is nil refuses.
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

// Serve answers the calls that arrive on a listener, the descriptor of a filter's notifications. It
// closes the listener when all processes with that filter have ended.
func (b Broker) Serve(listener int) {
	_ = unix.SetNonblock(listener, true) // so that waiting needs no thread
	file := os.NewFile(uintptr(listener), "seccomp")
	defer file.Close()
	raw, _ := file.SyscallConn() // it fails only for nil
	_ = raw.Read(func(uintptr) (ended bool) {
		for {
			state := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
			n, err := unix.Poll(state, 0)
			switch {
			case errors.Is(err, unix.EINTR):
				continue
			case err != nil:
				return true
			case n == 0:
				return false // Read calls this function again when the listener is readable
			case state[0].Revents&(unix.POLLHUP|unix.POLLNVAL) != 0:
				return true
			case state[0].Revents&unix.POLLIN != 0:
				b.serveOne(listener)
			}
		}
	})
}

// serveOne receives a request, and sends the response. Both fail harmlessly if a signal has
// interrupted the calling thread.
func (b Broker) serveOne(listener int) {
	r := new(request)
	if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(r)) != nil {
		return
	}
	answer := b.answer(listener, r)
	_ = ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&answer))
}

func ioctl(listener int, operation uintptr, argument unsafe.Pointer) error {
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

func (b Broker) recordDeviation(d Deviations) {
	if b.OnDeviation != nil {
		b.OnDeviation(d)
	}
}

// answer decides one system call. The broker carries out a change of a file itself. For other calls
// it only tells the kernel whether to continue.
func (b Broker) answer(listener int, r *request) response {
	if change, ok := fileChangeOf(r.call); ok {
		err := b.carryOut(listener, r, change)
		if errors.Is(err, errUnreadableCall) {
			b.recordDeviation(UnreadCall)
		}
		errno, ok := errors.AsType[unix.Errno](err)
		if err != nil && !ok {
			errno = unix.EPERM
		}
		return r.result(errno)
	}
	var permitted bool
	switch r.call {
	case unix.SYS_EXECVE:
		permitted = b.MayExecute != nil && b.MayExecute(int(r.thread))
	case unix.SYS_CLONE:
		permitted = b.MayStartThread != nil && b.MayStartThread()
	default: // the call signals or adjusts another process
		const allProcesses = -1
		pid := r.targetPID()
		if pid == allProcesses {
			return r.result(unix.EPERM)
		}
		permitted = b.MayReach != nil && b.MayReach(pid)
		// Scripts poll with "kill -0" until a process is gone, so a missing one must give ESRCH.
		if !permitted && errors.Is(unix.Kill(pid, 0), unix.ESRCH) {
			return r.result(unix.ESRCH)
		}
	}
	if !permitted {
		return r.result(unix.EPERM)
	}
	// Continuing is safe, because the decision depends on no memory that the caller could change.
	return response{id: r.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
}

// result returns the response that ends the call with an error number, or successfully with 0.
func (r *request) result(errno unix.Errno) response { return response{id: r.id, errno: -int32(errno)} }

// targetPID returns the process that one of the signalCalls or adjustments names.
func (r *request) targetPID() int {
	index, isSignal := signalCalls[r.call]
	if !isSignal {
		if i := slices.IndexFunc(adjustments, func(a adjustment) bool { return a.call == r.call }); i >= 0 {
			index = int(adjustments[i].pidArg)
		}
	}
	return int(int32(r.args[index]))
}
