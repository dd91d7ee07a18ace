package sandbox

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/base/process"
	"farm/internal/sandbox/confine"
	"farm/internal/sandbox/procfs"
	"farm/internal/sandbox/role"
)

// This file is the supervisor process. The worker sends it orders, and it answers with status
// messages. Two goroutines share the work for a command: running.execute starts the first process
// and reaps all processes, while supervisor.runCommand measures them and sends them signals.

// order is a message to a supervisor, which ignores Stop, Kill and Warn if no command runs.
type order struct {
	Run        *runRequest // comes with the descriptors of standard output, standard error, any lock and any standard input
	Stop, Kill bool
	Warn       syscall.Signal // a signal to send, or 0
	Audience   Audience       // the processes that get Warn

	// The descriptors that have arrived with Run. The receiver sets them; gob skips these fields.
	stdout, stderr, lock, stdin int
}

// runRequest is a Command without its files.
type runRequest struct {
	Argv, Env, Folders []string
	Dir                string // working directory
	HasLock, PassLock  bool   // there is a Command.Lock, and the command inherits it
	HasInput           bool   // there is a Command.Stdin
	HasUmask           bool
	Umask              int
	Memory             int64
	Grace              time.Duration
	Linger             Linger
	Access             confine.Access
}

// statusMessage tells the worker about the command, after each measurement and at its end. The
// fields without comments are explained at Exit and at the methods of Tree.
type statusMessage struct {
	Usage       Usage
	HiddenBytes int64
	Binding     Binding
	Warned      bool
	Lingers     bool // the first process has ended before the others
	Ended       bool // no process is left, and the next fields are valid
	Status      syscall.WaitStatus
	CutShort    bool
	Unfinished  bool
	Exceeded    limit
	Fault       fault
	Deviations  confine.Deviations
	Remounted   string // a folder whose Landlock rule a new mount has ended, or ""
}

// exit returns the Exit that a message with Ended describes.
func (m statusMessage) exit() Exit {
	e := exitOf(m.Status)
	e.Usage = m.Usage
	e.Exceeded = limitErrors[m.Exceeded]
	e.CutShort, e.Unfinished, e.Warned = m.CutShort, m.Unfinished, m.Warned
	return e
}

// limit names the limit that a command has exceeded. Unlike an error, it can cross a link.
type limit int

const (
	noLimit limit = iota
	memoryLimit
	processLimit
	killLimit // a process has survived SIGKILL
)

var limitErrors = [...]error{memoryLimit: ErrMemory, processLimit: ErrProcesses, killLimit: ErrSurvivor}

// starterIdleTimeout is the time for which an idle supervisor keeps its confined thread for the
// next command. The time is short, because the thread's Landlock rules keep deleted files on the
// disk.
const starterIdleTimeout = time.Second

// starter starts the commands of a supervisor.
type starter interface {
	// begin calls r.execute in another goroutine.
	begin(r *running)
	// annotate adds to the last message about a command how the sandbox has affected it.
	annotate(last *statusMessage)
	// release frees what the starter keeps for the next command.
	release()
}

// plainStarter starts commands without the sandbox.
type plainStarter struct{}

func (plainStarter) begin(r *running) { go r.execute() }

func (plainStarter) annotate(*statusMessage) {}

func (plainStarter) release() {}

// supervisor is the state of a supervisor process.
type supervisor struct {
	family    family
	starter   starter
	link      *link
	protected protection
	ownPeak   int64          // peak memory of this process, as last read
	orders    chan order     // closed when the worker has ended
	guardDied chan os.Signal // receives a signal when the guard has died
}

// supervise is the main function of a supervisor process. It runs commands, one at a time, until
// the worker or the guard ends.
func supervise(fd int) {
	s := &supervisor{orders: make(chan order), guardDied: make(chan os.Signal, 1)}
	surviveSignals()
	notifyGuardDeath(s.guardDied)
	s.link = openLink(fd)
	if s.link.receive(&s.protected) != nil {
		return
	}
	err := s.prepare()
	if s.link.send(faultOf(err)) != nil || err != nil {
		return
	}
	go s.receiveOrders()
	idle := time.After(starterIdleTimeout)
	for {
		select {
		case o, ok := <-s.orders:
			if !ok {
				return
			}
			// An order without Run is for a command that has already ended.
			if o.Run != nil && !s.runCommand(o) {
				return
			}
			idle = time.After(starterIdleTimeout)
		case <-idle:
			s.starter.release()
		case <-s.guardDied:
			return
		}
	}
}

// prepare sets the family and the starter.
func (s *supervisor) prepare() (err error) {
	if !s.protected.Plain {
		s.family, s.starter, err = confineSupervisor(s.protected)
		return err
	}
	s.starter = plainStarter{}
	s.family, err = newFamily(s.protected.Plain)
	return err
}

func (s *supervisor) receiveOrders() {
	defer close(s.orders)
	for {
		var o order
		if s.link.receive(&o) != nil {
			return
		}
		if o.Run != nil {
			o.stdout = s.link.takeDescriptor()
			o.stderr = s.link.takeDescriptor()
			if o.Run.HasLock {
				o.lock = s.link.takeDescriptor()
			}
			if o.Run.HasInput {
				o.stdin = s.link.takeDescriptor()
			}
		}
		s.orders <- o
	}
}

// running is a command in its supervisor.
type running struct {
	*runRequest
	family         family
	stdout, stderr int
	lock           int // valid with HasLock
	stdin          int // without HasInput, it is 0: the supervisor's own standard input, which is empty

	started   chan struct{}      // closed when the first process exists, or cannot start
	firstPID  int                // of that process, or 0
	lingering chan struct{}      // closed if the first process has ended before the others
	gone      chan struct{}      // closed when all have ended, and the next two fields are valid
	status    syscall.WaitStatus // of the first process
	err       error              // the reason why the command has not started

	reapedCPU, reapedPeak atomic.Int64 // usage of the processes that have ended
}

// runCommand runs a command and reports its end. It returns false if the supervisor must end.
//
// To stop a command, it sends SIGTERM, and SIGKILL when killTimer fires. If the first process ends
// before the others, lingerTimer checks periodically whether they still work. They are stopped once
// they are idle or Linger.Most has passed.
func (s *supervisor) runCommand(o order) (goOn bool) {
	r := &running{
		runRequest: o.Run, family: s.family, stdout: o.stdout, stderr: o.stderr, lock: o.lock, stdin: o.stdin,
		started: make(chan struct{}), lingering: make(chan struct{}), gone: make(chan struct{}),
	}
	s.starter.begin(r)
	var (
		msg                    statusMessage
		killTimer, lingerTimer <-chan time.Time
		leftover               remainder
		survivedKill           bool
	)
	// stop sends SIGTERM once, and sets the timer for SIGKILL. A later call restarts the timer only
	// if its grace is shorter than the usual one.
	stop := func(grace time.Duration) {
		<-r.started
		if killTimer == nil {
			msg.CutShort = msg.Lingers
			msg.Unfinished = leftover.worked
			s.family.terminate()
		} else if grace >= r.Grace {
			return
		}
		killTimer = time.After(grace)
	}
	kill := func() { survivedKill = !killUntil(s.family, r.gone, s.protected.Patience) }
	orders, lingering := s.orders, r.lingering // each becomes nil once it is closed
	goOn = true
	tick := time.NewTimer(watchInterval)
	defer tick.Stop()
	for !msg.Ended {
		if survivedKill {
			_ = s.link.send(statusMessage{Usage: msg.Usage, Ended: true, Exceeded: killLimit}) // the supervisor ends anyway
			return false
		}
		select {
		case <-r.gone:
			msg.Ended = true
		case <-lingering:
			lingering = nil
			msg.Lingers = true
			leftover = remainder{Linger: r.Linger, since: time.Now(), cpu: msg.Usage.CPU, written: activityOf(r.firstPID).written}
			lingerTimer = time.After(r.Linger.firstPeriod(r.status))
		case <-lingerTimer:
			lingerTimer = leftover.extend(msg.Usage.CPU, activityOf(r.firstPID))
			if lingerTimer == nil {
				stop(r.Grace)
			}
		case <-killTimer:
			kill()
		case <-s.guardDied:
			goOn = false
			stop(min(r.Grace, orphanGrace))
		case next, ok := <-orders:
			switch {
			case !ok: // the worker has ended
				orders = nil
				goOn = false
				removeFolders := prepareRemoval(r.Folders)
				defer removeFolders()
				stop(min(r.Grace, orphanGrace))
			case next.Kill:
				kill()
			case next.Warn != 0:
				msg.Warned = r.warn(next)
			default: // next.Stop
				stop(r.Grace)
			}
		case <-tick.C:
			began := time.Now()
			s.measure(r, &msg)
			if msg.Exceeded != noLimit {
				kill()
			}
			const pauseFactor = 25 // so that measuring takes only a small part of the time
			tick.Reset(min(max(watchInterval, pauseFactor*time.Since(began)), time.Second))
			s.link.sendUnlessFull(msg)
		}
	}
	msg.Usage = Usage{
		CPU:  max(msg.Usage.CPU, time.Duration(r.reapedCPU.Load())),
		Peak: max(msg.Usage.Peak, s.trustedPeak(r.reapedPeak.Load())),
	}
	msg.Status, msg.Fault = r.status, faultOf(r.err)
	s.starter.annotate(&msg)
	return goOn && s.link.send(msg) == nil
}

// warn carries out an order with Warn, and reports whether a process has got the signal.
func (r *running) warn(o order) bool {
	<-r.started
	if o.Audience != FirstProcess {
		return r.family.warn(o.Warn, o.Audience)
	}
	select {
	case <-r.lingering: // another process can have the ID by now
		return false
	case <-r.gone:
		return false
	default:
		return r.firstPID > 0 && unix.Kill(r.firstPID, o.Warn) == nil
	}
}

// remainder tracks the activity of the processes that outlive the first process of a command.
type remainder struct {
	Linger
	since   time.Time     // the end of the first process
	cpu     time.Duration // of the command, at the start of the present period
	written int64         // by its group, at that time
	worked  bool          // the processes were not idle in the last period
}

// group describes the activity in the process group of a command. That group has the background
// jobs of a script, but no daemon.
type group struct {
	written  int64 // bytes that its present members have written
	sleeping bool  // a member waits for a child "sleep", so it will go on
}

func activityOf(leader int) (g group) {
	isMember := func(pid int) bool {
		id, err := unix.Getpgid(pid)
		return err == nil && id == leader
	}
	for _, pid := range procfs.Numbers("/proc") {
		if !isMember(pid) {
			continue
		}
		g.written += procfs.Written(pid)
		if string(procfs.Read(procfs.Path(pid, "comm"))) == "sleep\n" {
			parent, _ := procfs.Stat(pid)
			g.sleeping = g.sleeping || isMember(parent)
		}
	}
	return g
}

// extend returns a timer for a further period if the processes have computed, written or slept in
// the last period and have time left. Otherwise it returns nil.
func (r *remainder) extend(cpu time.Duration, g group) <-chan time.Time {
	idleCPU := r.Idle / 20 // a server that only polls uses less
	timeLeft := r.Most - time.Since(r.since)
	r.worked = cpu-r.cpu > idleCPU || g.written != r.written || g.sleeping
	r.cpu, r.written = cpu, g.written
	if !r.worked || timeLeft <= 0 {
		return nil
	}
	return time.After(min(r.Idle, timeLeft))
}

// trustedPeak returns the peak memory that the kernel has reported for a child, or 0 if that may be
// only the peak of this process, which a child inherits.
func (s *supervisor) trustedPeak(peak int64) int64 {
	const margin = 1 << 20 // the kernel counts pages only approximately
	// s.ownPeak may be out of date, so read it again before trusting an excess.
	if peak > s.ownPeak+margin {
		s.ownPeak = procfs.StatusOf(os.Getpid()).Peak
	}
	if peak > s.ownPeak+margin {
		return peak
	}
	return 0
}

// measure updates the figures of a running command, and records a limit that it exceeds.
func (s *supervisor) measure(r *running, msg *statusMessage) {
	reaped := time.Duration(r.reapedCPU.Load())
	// An exact figure is expensive, and matters only if it may set a new peak or exceed the limit.
	exactAbove := msg.Usage.Peak
	if r.Memory > 0 {
		exactAbove = min(exactAbove, r.Memory)
	}
	now := s.family.sample(r.Folders, exactAbove)
	msg.Usage = Usage{CPU: max(reaped+now.cpu, msg.Usage.CPU), Memory: now.memory, Peak: max(now.memory, msg.Usage.Peak)}
	msg.HiddenBytes, msg.Binding = now.hiddenBytes, now.binding
	if r.Memory > 0 && now.memory > r.Memory {
		msg.Exceeded = memoryLimit
	} else if now.processes > MaxProcesses {
		msg.Exceeded = processLimit
	}
}

// execute starts the command, and reaps its processes.
func (r *running) execute() {
	defer close(r.gone)
	if r.HasLock {
		defer func() { _ = unix.Close(r.lock) }()
	}
	err := r.err // the starter may have failed
	if err == nil {
		err = process.WithoutTimerSlack(func() (err error) {
			r.firstPID, err = r.start()
			return err
		})
	}
	_ = unix.Close(r.stdout)
	_ = unix.Close(r.stderr)
	if r.HasInput {
		_ = unix.Close(r.stdin)
	}
	close(r.started)
	if err != nil {
		r.err = err
		return
	}
	r.status = r.family.await(r.firstPID, r.addUsage)
	if !r.family.isEmpty(r.addUsage) {
		close(r.lingering)
		r.family.awaitEmpty(r.addUsage)
	}
}

// addUsage adds the usage of a process that has been reaped.
func (r *running) addUsage(used *syscall.Rusage) {
	r.reapedCPU.Add(int64(processorTime(used)))
	r.reapedPeak.Store(max(r.reapedPeak.Load(), procfs.PeakOf(used)))
}

// start starts the first process, as the leader of a new process group.
func (r *running) start() (pid int, err error) {
	if slices.Contains([]int{r.stdout, r.stderr, r.lock, r.stdin}, noDescriptor) {
		return 0, errors.New("the supervisor has not received the descriptors of the command")
	}
	attr := &syscall.ProcAttr{Dir: r.Dir, Env: r.Env, Sys: childAttr(unix.SIGKILL)}
	attr.Files = []uintptr{uintptr(r.stdin), uintptr(r.stdout), uintptr(r.stderr)}
	attr.Sys.Setpgid = true
	if r.PassLock {
		attr.Files = append(attr.Files, uintptr(r.lock))
	}
	if r.HasUmask { // the supervisor creates no files, and starts one command at a time
		previous := unix.Umask(r.Umask)
		defer unix.Umask(previous)
	}
	var denied error
	for _, path := range r.searchPath() {
		err = role.WhileBusy(func() (err error) {
			pid, err = syscall.ForkExec(path, r.Argv, attr)
			return err
		})
		errno, _ := errors.AsType[syscall.Errno](err)
		switch errno {
		// Success (0), or a shortage that is not the fault of the command.
		case 0, unix.EAGAIN, unix.ENOMEM, unix.EMFILE, unix.ENFILE:
			return pid, os.NewSyscallError("fork", err)
		case unix.EACCES: // like a shell, try the rest of the PATH
			denied = &StartError{Err: errno}
		default:
			return 0, &StartError{Err: errno}
		}
	}
	return 0, cmp.Or[error](denied, &StartError{Err: unix.ENOENT})
}

// searchPath returns the files that the name of the command can mean, in the order of its PATH.
func (r *running) searchPath() (paths []string) {
	name := r.Argv[0]
	if strings.Contains(name, "/") {
		return []string{name}
	}
	pathVariable := ""
	for _, entry := range r.Env {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			pathVariable = value
		}
	}
	for _, dir := range filepath.SplitList(pathVariable) {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(r.Dir, dir)
		}
		var st unix.Stat_t
		if path := dir + "/" + name; unix.Stat(path, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG {
			paths = append(paths, path)
		}
	}
	return paths
}

// prepareRemoval opens the folders of a command whose worker has died, and returns a function that
// removes them. Because they are opened first, it leaves alone any folders that a new worker has
// created under the same names. That worker also removes what remains.
func prepareRemoval(folders []string) func() {
	var roots []*os.Root
	for _, folder := range folders {
		if root, err := os.OpenRoot(folder); err == nil {
			roots = append(roots, root)
		}
	}
	return func() {
		for _, root := range roots {
			entries, _ := fs.ReadDir(root.FS(), ".")
			for _, e := range entries {
				_ = root.RemoveAll(e.Name())
			}
			opened, _ := root.Stat(".")
			if atPath, err := os.Lstat(root.Name()); err == nil && os.SameFile(opened, atPath) {
				_ = os.Remove(root.Name())
			}
		}
	}
}
