//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/confine"
	"farm/internal/sandbox/launcher"
	"farm/internal/sandbox/procfs"
	"farm/internal/work/kinds"
)

// This file starts and watches a program. StartProgram has three stages: startAndReap starts the
// launcher, launch tells it to confine itself and to become the program, and watch enforces the
// limit of memory from then on.

// tryLauncher starts a launcher without a program, to learn whether the system permits that.
func tryLauncher(plain bool) error {
	p, err := StartProgram(Program{Path: self, Folders: []string{"/"}, Plain: plain})
	if err == nil {
		p.Wait()
	}
	return err
}

// Process is a running program. Its methods are safe for concurrent use.
type Process struct {
	cmd       *exec.Cmd
	folders   []string               // its private folders
	writable  []string               // its private folders, and those granted for writing
	granted   map[string]os.FileInfo // the folders of its grants at its start, by their paths
	fileBytes int64
	limits    Limits
	plain     bool           // it runs without the sandbox, and so without a broker
	reader    *procfs.Reader // closed at its end
	done      chan struct{}
	killed    sync.Once

	mu       sync.Mutex
	ended    bool    // it has ended, so that its ID may be reused, or has survived SIGKILL
	peak     int64   // as last seen
	caught   Signals // the signals for which it was seen to have a handler
	exceeded error   // the limit for which it was killed, or nil
	exit     Exit    // valid after done
}

// StartProgram starts a program with a low priority. The kernel kills it when this process ends.
// The caller can close its copies of the files afterwards. An executable that cannot run causes a
// *StartError.
func StartProgram(spec Program) (*Process, error) {
	rules := confine.ProgramRules{Executable: spec.Path, Read: slices.Clone(spec.Read), Write: slices.Clone(spec.Folders), MaxLandlock: maxLandlock}
	for g, dir := range spec.Grants {
		switch g.Access {
		case kinds.Network:
			rules.Network = true
		case kinds.Read:
			rules.Read = append(rules.Read, dir)
		case kinds.Write:
			rules.Write = append(rules.Write, dir)
		}
	}
	l, childEnd, err := newLink()
	if err != nil {
		return nil, err
	}
	defer l.close()
	files := append(slices.Clone(spec.Files), childEnd)
	p := &Process{
		cmd:       roleCommand(launcher.Role, confine.ChildAttr(), files...),
		folders:   spec.Folders,
		writable:  rules.Write,
		granted:   map[string]os.FileInfo{},
		fileBytes: spec.FileBytes,
		limits:    spec.Limits,
		plain:     spec.Plain,
		done:      make(chan struct{}),
	}
	for _, dir := range spec.Grants.Links() {
		p.granted[dir], _ = os.Stat(dir + "/.") // the dot makes an automounter mount it; the launcher reports errors
	}
	if spec.Stdout != nil { // a nil *os.File would not be a nil io.Writer
		p.cmd.Stdout = spec.Stdout
	}
	if spec.Stderr != nil {
		p.cmd.Stderr = spec.Stderr
	}
	started := make(chan error)
	go p.startAndReap(started)
	err = <-started
	_ = childEnd.Close()
	if err != nil {
		return nil, err
	}
	if err := p.launch(l, spec, rules); err != nil {
		p.Kill()
		p.Wait()
		return nil, err
	}
	go p.watch(spec.OneOfMany)
	return p, nil
}

// startAndReap starts the launcher, which becomes the program, and sends the outcome to the
// channel. It then waits for the end of the process, and sets p.exit. It stays on its thread,
// because the kernel kills the process when that thread ends.
func (p *Process) startAndReap(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := p.cmd.Start()
	if err != nil {
		started <- err
		return
	}
	inherited := procfs.Inherited() // our own peak, which the kernel counts for the child too
	p.reader, err = procfs.Open(p.Pid())
	if err == nil {
		err = p.reader.KeepStatus()
	}
	if err != nil {
		p.Kill()
	}
	started <- os.NewSyscallError("open the status of the program", err) // nil if err is nil

	awaitEnd(p.Pid())
	if p.plain {
		_ = unix.Kill(-p.Pid(), unix.SIGKILL) // its children; the group keeps its ID until the program is reaped
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended { // awaitKill has given up
		_ = p.cmd.Wait()
		return
	}
	defer close(p.done)
	p.markEnded(Exit{Code: noExitCode}) // before the reaping frees the ID; the real status follows
	_ = p.cmd.Wait()
	if p.cmd.ProcessState == nil {
		return
	}
	status, _ := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	used, _ := p.cmd.ProcessState.SysUsage().(*syscall.Rusage)
	p.exit = exitOf(status)
	p.exit.Exceeded = p.exceeded
	p.exit.CPU = processorTime(used)
	p.exit.Peak = cmp.Or(inherited.FinalPeak(used), p.peak)
}

// markEnded stops the measurements. The caller must hold the lock, and then close done.
func (p *Process) markEnded(exit Exit) {
	p.caught |= Signals(p.reader.Status().Caught)
	p.reader.Close()
	p.ended = true
	p.exit = exit
}

// awaitKill lets a process count as ended if it survives SIGKILL. Such a process waits in the
// kernel, and never runs its code again.
func (p *Process) awaitKill(timeout time.Duration) {
	select {
	case <-p.done:
		return
	case <-time.After(timeout):
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	if p.plain {
		_ = unix.Kill(-p.Pid(), unix.SIGKILL) // its children, which may have ended
	}
	p.markEnded(Exit{Code: noExitCode, Signal: unix.SIGKILL, Exceeded: p.exceeded, Usage: Usage{CPU: p.reader.CPU(), Peak: p.peak}})
	close(p.done)
}

// launch sends the launcher its order, and waits for two answers: that the launcher has confined
// itself, and that it has become the program. The second success shows as the end of the link.
func (p *Process) launch(l *link, spec Program, rules confine.ProgramRules) (err error) {
	confine.LowerPriority(p.cmd.Process)
	// rules.Write begins with spec.Folders, whose first one is the working directory.
	order := launcher.Order{Executable: spec.Path, Folder: rules.Write[0], Args: spec.Args, Env: spec.Env, Plain: p.plain, Limits: p.kernelLimits()}
	if !p.plain {
		if order.Plan, err = rules.Plan(p.Pid()); err != nil {
			return err
		}
	}
	_ = l.file.SetDeadline(time.Now().Add(startTimeout))
	var answer launcher.Answer
	if err = l.write(order.Encode()); err == nil {
		answer, err = launcher.ReadAnswer(l)
	}
	if err != nil {
		return fmt.Errorf("the process %s has not started: %w", launcher.Role, err)
	}
	if err := fault(answer).err(launcher.Role); err != nil {
		return err
	}
	if !p.plain {
		if err := p.startBroker(l); err != nil {
			return err
		}
	}
	_ = l.file.SetDeadline(time.Now().Add(startTimeout))
	if answer, err = launcher.ReadAnswer(l); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("the program has not started: %w", err)
	}
	return fault(answer).err(spec.Path)
}

// startBroker starts the broker, which decides the system calls that the program's seccomp filter
// passes on. They arrive at the listener, a descriptor that the launcher has sent.
func (p *Process) startBroker(l *link) error {
	listener := l.takeDescriptor()
	if listener == noDescriptor {
		return errors.New("the worker has too many open files: raise ulimit -n")
	}
	broker := confine.Broker{
		MayStartThread: p.mayStartThread,
		MayChange:      func(path string) bool { return withinAny(path, p.writable) },
		// Only the launcher may execute a file. A program that did so in a second thread would
		// outlive the worker. The link closes with the first exec, so there is no second one.
		MayExecute: func(thread int) bool {
			isLauncher := thread == p.Pid() && l.connected()
			return isLauncher && p.setFirstLimits() == nil
		},
	}
	go broker.Serve(listener)
	return nil
}

// kernelLimits returns the limits of the program that the kernel enforces.
func (p *Process) kernelLimits() []launcher.Limit {
	return []launcher.Limit{
		{Resource: unix.RLIMIT_FSIZE, Value: p.fileBytes, Final: true},
		{Resource: unix.RLIMIT_NOFILE, Value: MaxOpenFiles, Final: true},
		{Resource: unix.RLIMIT_CORE, Value: 1, Final: true}, // unlike 0, 1 also stops dumps to a pipe
		{Resource: unix.RLIMIT_DATA, Value: p.limits.Mapped},
	}
}

// setLimits sets the limits of a process, as far as the worker's own ones permit.
func setLimits(pid int, limits []launcher.Limit) error {
	for _, limit := range limits {
		var l unix.Rlimit
		if err := unix.Prlimit(pid, limit.Resource, nil, &l); err != nil {
			return os.NewSyscallError("prlimit", err)
		}
		l.Cur, l.Max = limit.Within(l.Max)
		if err := unix.Prlimit(pid, limit.Resource, &l, nil); err != nil {
			return os.NewSyscallError("prlimit", err)
		}
	}
	return nil
}

// setFirstLimits applies the limits at the launcher's exec, when the launcher needs no more memory.
// The seccomp filter keeps the program from raising them.
func (p *Process) setFirstLimits() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return os.ErrProcessDone
	}
	return setLimits(p.Pid(), p.kernelLimits())
}

// SetLimits replaces the limits of the program. The program keeps the memory that it has mapped.
func (p *Process) SetLimits(l Limits) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.limits
	p.limits = l
	if p.ended || l.Mapped == before.Mapped {
		return nil
	}
	return setLimits(p.Pid(), []launcher.Limit{{Resource: unix.RLIMIT_DATA, Value: l.Mapped}})
}

// mayStartThread reports whether the program can have another thread, and kills it otherwise.
func (p *Process) mayStartThread() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limitThreads(p.reader.Status().Threads + 1)
	return p.exceeded == nil
}

// limitThreads kills the program if it cannot have so many threads. The caller must hold the lock.
func (p *Process) limitThreads(threads int64) {
	if threads > int64(MaxThreads+2*runtime.NumCPU()) {
		p.exceeded = ErrThreads
		p.Kill()
	}
}

// watch enforces Limits.Memory until the process ends.
func (p *Process) watch(isOneOfMany bool) {
	tick := time.NewTimer(watchInterval)
	defer tick.Stop()
	var calm procfs.Calm
	for {
		select {
		case <-p.done:
			return
		case <-tick.C:
			// Usage kills the program if it exceeds the limit. One of many programs is rarely
			// measured while it hardly runs.
			if !isOneOfMany || !calm.Lasts(p.reader.CPU()) {
				p.Usage()
			}
			tick.Reset(procfs.UntilTick(watchInterval))
		}
	}
}

// Pid returns the ID of the process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// HasGrants reports whether the paths of its grants still lead to the folders that the process can
// reach.
func (p *Process) HasGrants() bool {
	for dir, atStart := range p.granted {
		if now, err := os.Stat(dir); err != nil || !os.SameFile(atStart, now) {
			return false
		}
	}
	return true
}

// Reader returns the reader with which the sandbox measures the process. It closes at the end of
// the process.
func (p *Process) Reader() *procfs.Reader { return p.reader }

// Usage measures the process, and kills it if it exceeds Limits.Memory. After its end, the result
// is that of Wait.
func (p *Process) Usage() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return p.exit.Usage
	}
	status := p.reader.Status()
	p.peak = max(p.peak, status.Peak)
	p.caught |= Signals(status.Caught)
	u := Usage{CPU: p.reader.CPU(), Memory: status.Held, Peak: p.peak}
	switch {
	case p.limits.Memory > 0 && u.Memory > p.limits.Memory:
		p.exceeded = ErrMemory
		p.Kill()
	case p.plain: // no broker counts the threads
		p.limitThreads(status.Threads)
	case status.Mapped == 0:
		// The first thread has ended, and /proc no longer shows the memory that the others use.
		p.Kill()
	}
	return u
}

// HiddenBytes returns the size of the deleted files in its own folders that the process keeps. A
// file that it has mapped and closed counts with Program.FileBytes.
func (p *Process) HiddenBytes() int64 {
	deleted := deletedFiles{}
	deleted.addOpen(p.Pid(), p.folders)
	deleted.addMapped(p.Pid(), p.folders, p.fileBytes)
	return deleted.total()
}

// Caught returns the StopRequests for which the process has a handler, or had one at a measurement
// or at its end.
func (p *Process) Caught() Signals {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.caught |= Signals(p.reader.Status().Caught)
	return p.caught & StopRequests
}

// CaughtEarlier is like Caught, but does not read the process's status again.
func (p *Process) CaughtEarlier() Signals {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.caught & StopRequests
}

// ForgetCaught clears the record of handlers that were seen earlier, unless the process has ended.
// Caught then omits a handler that the process has removed, such as those that the Go runtime
// installs at its start.
func (p *Process) ForgetCaught() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.caught = 0
	}
}

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// Kill ends the process without waiting. Done follows within KillTimeout.
func (p *Process) Kill() {
	p.Signal(os.Kill)
	p.killed.Do(func() { go p.awaitKill(killTimeout) })
}

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Wait waits for Done. It can be called any number of times.
func (p *Process) Wait() Exit {
	<-p.done
	return p.exit
}
