package sandbox

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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

// order is a message to a supervisor. It ignores Stop, Kill and Warn if no command runs.
type order struct {
	Run        *run // comes with the descriptors of standard output, standard error, any lock and any standard input
	Stop, Kill bool
	Warn       syscall.Signal // a signal to send, or 0
	Audience   Audience       // the processes that get Warn

	// The descriptors that have arrived with Run. The receiver sets them; gob skips these fields.
	output [2]int
	lock   int
	input  int
}

// run is a Command without its files.
type run struct {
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

// news is a status message of a supervisor about its command.
type news struct {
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

// limit is an index of limitErrors.
type limit int

const (
	memoryLimit limit = iota + 1
	processLimit
	killLimit // a process has survived SIGKILL
)

var limitErrors = [...]error{memoryLimit: ErrMemory, processLimit: ErrProcesses, killLimit: ErrSurvivor}

// keepStarter is the time for which an idle supervisor keeps its confined thread for the next
// command. The time is short, because the thread's Landlock rules keep deleted files on the disk.
const keepStarter = time.Second

// starter starts the commands of a supervisor.
type starter interface {
	// begin calls r.live in another goroutine.
	begin(r *running)
	// finish adds to the last news of a command how the sandbox has affected it.
	finish(last *news)
	// idle releases what the starter keeps for the next command.
	idle()
}

// plainStarter starts commands without the sandbox.
type plainStarter struct{}

func (plainStarter) begin(r *running) { go r.live() }

func (plainStarter) finish(*news) {}

func (plainStarter) idle() {}

type supervisor struct {
	family
	starter
	link      *link
	protected protection
	ownPeak   int64          // peak memory of this process, as last read
	orders    chan order     // closed when the worker has ended
	orphaned  chan os.Signal // receives a signal when the guard has died
}

// supervise runs commands, one at a time, until the worker or the guard ends.
func supervise(fd int) {
	s := &supervisor{orders: make(chan order), orphaned: make(chan os.Signal, 1)}
	outlastSignals()
	notifyOrphaned(s.orphaned)
	s.link = openLink(fd)
	if s.link.receive(&s.protected) != nil {
		return
	}
	err := s.prepare()
	if s.link.send(faultOf(err)) != nil || err != nil {
		return
	}
	go s.receiveOrders()
	idle := time.After(keepStarter)
	for {
		select {
		case o, ok := <-s.orders:
			if !ok || (o.Run != nil && !s.run(o)) { // an order without Run has come too late
				return
			}
			idle = time.After(keepStarter)
		case <-idle:
			s.idle()
		case <-s.orphaned:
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
	s.family, err = newFamily(true)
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
			o.output = [2]int{s.link.take(), s.link.take()}
		}
		if o.Run != nil && o.Run.HasLock {
			o.lock = s.link.take()
		}
		if o.Run != nil && o.Run.HasInput {
			o.input = s.link.take()
		}
		s.orders <- o
	}
}

// running is a command in its supervisor.
type running struct {
	*run
	family    family
	output    [2]int
	lock      int           // valid with HasLock
	input     int           // without HasInput, it is the supervisor's own standard input, which is empty
	started   chan struct{} // closed when the first process exists, or cannot start
	first     int           // ID of that process, or 0
	lingering chan struct{} // closed if the first process has ended before the others
	gone      chan struct{} // closed when all have ended, and the next two fields are valid
	status    syscall.WaitStatus
	err       error

	reapedCPU, reapedPeak atomic.Int64
}

// run runs a command and reports its end. It returns false if the supervisor must end.
//
// To stop a command, it sends SIGTERM, and SIGKILL when the timer grace fires. If the first process
// ends before the others, the timer patience checks periodically whether they still work, and stops
// them once they are idle or Linger.Most has passed.
func (s *supervisor) run(o order) (goOn bool) {
	r := &running{run: o.Run, family: s.family, output: o.output, lock: o.lock, input: o.input,
		started: make(chan struct{}), lingering: make(chan struct{}), gone: make(chan struct{})}
	s.begin(r)
	var last news
	var grace, patience <-chan time.Time
	var rest remainder
	// stop sends SIGTERM once, and sets the timer for SIGKILL. A later call restarts the timer only
	// if its limit is shorter than the usual grace.
	stop := func(limit time.Duration) {
		<-r.started
		if grace == nil {
			last.CutShort = last.Lingers
			last.Unfinished = rest.worked
			s.terminate()
		} else if limit >= r.Grace {
			return
		}
		grace = time.After(limit)
	}
	orders, lingering, goOn := s.orders, r.lingering, true
	survived := false
	kill := func() { survived = !killUntil(s.family, r.gone, s.protected.Patience) }
	tick := time.NewTimer(watchInterval)
	defer tick.Stop()
	for !last.Ended {
		if survived {
			_ = s.link.send(news{Usage: last.Usage, Ended: true, Exceeded: killLimit}) // the supervisor ends anyway
			return false
		}
		select {
		case <-r.gone:
			last.Ended = true
		case <-lingering:
			lingering, last.Lingers = nil, true
			rest = remainder{Linger: r.Linger, since: time.Now(), cpu: last.Usage.CPU, written: groupOf(r.first).written}
			patience = time.After(r.Linger.first(r.status))
		case <-patience:
			patience = rest.extend(last.Usage.CPU, groupOf(r.first))
			if patience == nil {
				stop(r.Grace)
			}
		case <-grace:
			kill()
		case <-s.orphaned:
			goOn = false
			stop(min(r.Grace, orphanGrace))
		case o, ok := <-orders:
			if !ok { // the worker has ended
				orders, goOn = nil, false
				defer emptyLater(r.Folders)()
				stop(min(r.Grace, orphanGrace))
			} else if o.Kill {
				kill()
			} else if o.Warn != 0 {
				last.Warned = r.warn(o)
			} else {
				stop(r.Grace)
			}
		case <-tick.C:
			began := time.Now()
			s.measure(r, &last)
			if last.Exceeded != 0 {
				kill()
			}
			const share = 25 // measuring takes at most this part of the time
			tick.Reset(min(max(watchInterval, share*time.Since(began)), time.Second))
			s.link.offer(last)
		}
	}
	last.Usage = Usage{CPU: max(last.Usage.CPU, time.Duration(r.reapedCPU.Load())), Peak: max(last.Usage.Peak, s.beyondOwnPeak(r.reapedPeak.Load()))}
	last.Status, last.Fault = r.status, faultOf(r.err)
	s.finish(&last)
	return goOn && s.link.send(last) == nil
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
		return r.first > 0 && unix.Kill(r.first, o.Warn) == nil
	}
}

// remainder tracks the activity of the processes that outlive the first process of a command.
type remainder struct {
	Linger
	since   time.Time
	cpu     time.Duration // of the command, at the start of the present period
	written int64         // by its group, at that time
	worked  bool          // in the last period
}

// group describes the process group of a command, which has the background jobs of a script. A
// daemon leaves it.
type group struct {
	written int64 // bytes that its present members have written
	pauses  bool  // a member waits for a child "sleep", so it will go on
}

func groupOf(leader int) (g group) {
	isMember := func(pid int) bool { id, err := unix.Getpgid(pid); return err == nil && id == leader }
	for _, pid := range procfs.Numbers("/proc") {
		if !isMember(pid) {
			continue
		}
		g.written += procfs.Written(pid)
		if string(procfs.Read(procfs.Path(pid, "comm"))) == "sleep\n" {
			parent, _ := procfs.Stat(pid)
			g.pauses = g.pauses || isMember(parent)
		}
	}
	return g
}

// extend returns a timer for a further period if the processes have computed, written or paused in
// the last period and have time left. Otherwise it returns nil.
func (m *remainder) extend(cpu time.Duration, g group) <-chan time.Time {
	const workShare = 20 // a server that only polls uses less than this part of the time
	left := m.Most - time.Since(m.since)
	m.worked = cpu-m.cpu > m.Idle/workShare || g.written != m.written || g.pauses
	m.cpu, m.written = cpu, g.written
	if !m.worked || left <= 0 {
		return nil
	}
	return time.After(min(m.Idle, left))
}

// beyondOwnPeak returns the peak memory that the kernel reports for a child. A child inherits the
// peak of this process, so the result is 0 unless the child has exceeded it.
func (s *supervisor) beyondOwnPeak(peak int64) int64 {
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
func (s *supervisor) measure(r *running, n *news) {
	// An exact figure is expensive, and matters only if it may set a new peak or exceed the limit.
	reaped, exactAbove := time.Duration(r.reapedCPU.Load()), n.Usage.Peak
	if r.Memory > 0 {
		exactAbove = min(exactAbove, r.Memory)
	}
	now := s.sample(r.Folders, exactAbove)
	n.Usage = Usage{CPU: max(reaped+now.cpu, n.Usage.CPU), Memory: now.memory, Peak: max(now.memory, n.Usage.Peak)}
	n.HiddenBytes, n.Binding = now.hiddenBytes, now.binding
	if r.Memory > 0 && now.memory > r.Memory {
		n.Exceeded = memoryLimit
	} else if now.processes > MaxProcesses {
		n.Exceeded = processLimit
	}
}

// live starts the command, and reaps its processes.
func (r *running) live() {
	defer close(r.gone)
	if r.HasLock {
		defer func() { _ = unix.Close(r.lock) }()
	}
	first, err := 0, r.err
	if err == nil {
		err = process.WithoutTimerSlack(func() (err error) {
			first, err = r.start()
			return err
		})
	}
	_, _ = unix.Close(r.output[0]), unix.Close(r.output[1])
	if r.HasInput {
		_ = unix.Close(r.input)
	}
	r.first = first
	close(r.started)
	if err != nil {
		r.err = err
		return
	}
	r.status = r.family.await(first, r.count)
	if !r.family.empty(r.count) {
		close(r.lingering)
		r.family.awaitEmpty(r.count)
	}
}

// count adds the usage of a process that has been reaped.
func (r *running) count(used *syscall.Rusage) {
	r.reapedCPU.Add(int64(processorTime(used)))
	r.reapedPeak.Store(max(r.reapedPeak.Load(), procfs.PeakOf(used)))
}

func (r *running) start() (pid int, err error) {
	if min(r.output[0], r.output[1], r.lock, r.input) < 0 { // -1 is a missing one
		return 0, errors.New("the supervisor has not received the descriptors of the command")
	}
	attr := &syscall.ProcAttr{Dir: r.Dir, Env: r.Env, Files: []uintptr{uintptr(r.input), uintptr(r.output[0]), uintptr(r.output[1])},
		Sys: childAttr(unix.SIGKILL)}
	attr.Sys.Setpgid = true
	if r.PassLock {
		attr.Files = append(attr.Files, uintptr(r.lock))
	}
	if r.HasUmask { // the supervisor creates no files, and starts one command at a time
		defer unix.Umask(unix.Umask(r.Umask))
	}
	var denied error
	for _, path := range r.candidates() {
		err = role.WhileBusy(func() (err error) { pid, err = syscall.ForkExec(path, r.Argv, attr); return err })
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

// candidates returns the files that the name of the command can mean, in the order of its PATH.
func (r *running) candidates() (paths []string) {
	name, search := r.Argv[0], ""
	if strings.Contains(name, "/") {
		return []string{name}
	}
	for _, entry := range r.Env {
		if value, ok := strings.CutPrefix(entry, "PATH="); ok {
			search = value
		}
	}
	for _, dir := range filepath.SplitList(search) {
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

// emptyLater opens the folders of a command whose worker has died, and returns a function that
// removes them. Because they are opened first, it leaves alone any folders that a new worker has
// created under the same names. That worker also removes what remains.
func emptyLater(folders []string) func() {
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
			held, _ := root.Stat(".")
			if named, err := os.Lstat(root.Name()); err == nil && os.SameFile(held, named) {
				_ = os.Remove(root.Name())
			}
		}
	}
}
