package sandbox

import (
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// Witness is a child of this process that does nothing, and dies of the first of the EndingSignals
// that it gets. It has its own session and is no relative of a task, so it gets only the signals
// that go to all processes of the worker. It needs no confinement. Its methods are safe for
// concurrent use.
type Witness struct {
	cmd       *exec.Cmd
	proc      *procfs.Reader
	done      chan struct{} // closed when the witness has died
	reaped    chan struct{} // closed when exit is valid
	exit      Exit
	continued atomic.Pointer[time.Time] // the last SIGCONT to this process
}

// signalledCode is for systems other than Linux, where a witness must catch the signal. The witness
// then exits with this code plus the number of the signal.
const signalledCode = 128

// StartWitness starts a witness. It ends with this process at the latest.
func StartWitness() (*Witness, error) {
	l, childEnd, err := newLink()
	if err != nil {
		return nil, err
	}
	w := &Witness{cmd: roleCommand(witnessRole, &syscall.SysProcAttr{Setsid: true}, childEnd), done: make(chan struct{}), reaped: make(chan struct{})}
	err = w.cmd.Start()
	_ = childEnd.Close()
	if err != nil {
		l.close()
		return nil, err
	}
	w.proc, _ = procfs.Open(w.Pid()) // Status works after an error too
	_ = w.proc.KeepStatus()          // otherwise each reading opens the file
	continues := make(chan os.Signal, 1)
	signal.Notify(continues, unix.SIGCONT)
	go w.recordContinues(continues)
	go w.reap(l)
	if err := l.awaitReady(witnessRole, true); err != nil { // the value is only a greeting
		w.Close()
		return nil, err
	}
	return w, nil
}

// witness is the main function of a witness process. It waits for one of the EndingSignals, or for
// the end of the worker.
func witness(fd int) {
	l := openLink(fd)
	if l.receive(new(bool)) != nil {
		return
	}
	err := dieOfEndingSignals()
	if l.send(faultOf(err)) == nil {
		_ = l.receive(new(bool)) // nothing more is sent, so this waits for the link's end
	}
}

// recordContinues stores the time of each SIGCONT to this process while the witness lives.
func (w *Witness) recordContinues(continues chan os.Signal) {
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

// reap waits for the end of the witness. On Linux it closes done while /proc still shows the
// signal, so that Signalled always sees one of the two.
func (w *Witness) reap(l *link) {
	defer close(w.reaped)
	defer l.close()
	defer w.proc.Close()
	reapAfter(w.cmd, func() { close(w.done) })
	if state := w.cmd.ProcessState; state != nil {
		status, _ := state.Sys().(syscall.WaitStatus)
		w.exit = exitOf(status)
	}
	if w.exit.Code > signalledCode {
		w.exit.Signal = syscall.Signal(w.exit.Code - signalledCode)
	}
}

// Pid returns the ID of the process.
func (w *Witness) Pid() int { return w.cmd.Process.Pid }

// Signalled reports whether the witness has been sent a signal. Linux shows that from the moment of
// sending, so the answer there does not depend on when the witness runs.
func (w *Witness) Signalled() bool {
	pending := Signals(w.proc.Status().Pending)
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

// Continued returns the time of the last SIGCONT to this process in the life of the witness, or the
// zero time.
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
