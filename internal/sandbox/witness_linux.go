//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// Witness is a child of this process that does nothing, and dies of the first of the EndingSignals that it gets. It has
// its own session and is no relative of a task, so it gets only the signals that go to all processes of the worker.
// It needs no confinement. Its methods are safe for concurrent use.
type Witness struct {
	cmd       *exec.Cmd
	done      chan struct{}
	reaped    chan struct{} // closed when exit is valid
	exit      Exit
	continued atomic.Pointer[time.Time]
}

// StartWitness starts a witness. It ends with this process at the latest.
func StartWitness() (*Witness, error) {
	l, theirs, err := newLink()
	if err != nil {
		return nil, err
	}
	w := &Witness{cmd: roleCommand(witnessRole, &syscall.SysProcAttr{Setsid: true}, theirs), done: make(chan struct{}), reaped: make(chan struct{})}
	err = w.cmd.Start()
	_ = theirs.Close()
	if err != nil {
		l.close()
		return nil, err
	}
	continues := make(chan os.Signal, 1)
	signal.Notify(continues, unix.SIGCONT)
	go w.record(continues)
	go w.reap(l)
	if err := l.awaitReady(witnessRole, true); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// witness leaves the EndingSignals to the kernel, and waits for the end of the worker.
func witness(fd int) {
	l := openLink(fd)
	if l.receive(new(bool)) != nil {
		return
	}
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{Cur: 1, Max: 1}) // see platform.PreventCoreDumps; it fails only if the limit is 0
	var err error
	for s := range EndingSignals.All() {
		const maskBytes = 8
		var byDefault [4]uint64 // struct sigaction; package signal cannot remove the handlers of the runtime
		if _, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(s), uintptr(unsafe.Pointer(&byDefault)), 0, maskBytes, 0, 0); errno != 0 && s != unix.SIGKILL {
			err = os.NewSyscallError("rt_sigaction", errno)
		}
	}
	if l.send(faultOf(err)) == nil {
		_ = l.receive(new(bool))
	}
}

// record notes the time of each SIGCONT to this process while the witness lives.
func (w *Witness) record(continues chan os.Signal) {
	defer signal.Stop(continues)
	for {
		select {
		case <-continues:
			w.continued.Store(new(time.Now()))
		case <-w.done:
			return
		}
	}
}

// reap waits for the end of the witness. It closes done while /proc still shows the signal.
func (w *Witness) reap(l *link) {
	defer close(w.reaped)
	defer l.close()
	for errors.Is(unix.Waitid(unix.P_PID, w.Pid(), new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil), unix.EINTR) {
	}
	close(w.done)
	_ = w.cmd.Wait()
	if state := w.cmd.ProcessState; state != nil {
		status, _ := state.Sys().(syscall.WaitStatus)
		w.exit = exitOf(status)
	}
}

// Pid returns the ID of the process.
func (w *Witness) Pid() int { return w.cmd.Process.Pid }

// Signalled reports whether the witness has been sent a signal. The kernel shows that from the moment of sending, so
// the answer does not depend on when the witness runs.
func (w *Witness) Signalled() bool {
	pending := Signals(procfs.StatusOf(w.Pid()).Pending)
	select {
	case <-w.done:
		return true
	default:
		return pending&EndingSignals != 0
	}
}

// Done returns a channel that is closed when the witness has died.
func (w *Witness) Done() <-chan struct{} { return w.done }

// Signal returns the signal of which the witness has died. It returns 0 until Done.
func (w *Witness) Signal() syscall.Signal {
	select {
	case <-w.done:
		<-w.reaped
		return w.exit.Signal
	default:
		return 0
	}
}

// Continued returns the time of the last SIGCONT to this process in the life of the witness, or the zero time.
func (w *Witness) Continued() time.Time {
	if at := w.continued.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Close ends the witness, and waits for that.
func (w *Witness) Close() {
	_ = w.cmd.Process.Kill() // it may have died
	<-w.reaped
}
