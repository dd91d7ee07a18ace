//go:build linux && (amd64 || arm64)

package sandbox

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/confine"
	"farm/internal/sandbox/procfs"
)

// order is a message to a supervisor. It ignores Stop and Kill if no command runs.
type order struct {
	Run        *run // comes with the descriptors of standard output and standard error
	Stop, Kill bool

	output [2]int
}

// run is a Command without its files.
type run struct {
	Argv, Env, Folders []string
	Memory             int64
	Grace              time.Duration
}

// news is a message of a supervisor about its command.
type news struct {
	Usage       Usage
	HiddenBytes int64
	Ended       bool // no process is left, and the next fields are valid
	Status      syscall.WaitStatus
	Exceeded    limit
	Fault       fault
}

// limit is an index of limitErrors.
type limit int

const (
	memoryLimit limit = iota + 1
	processLimit
)

var limitErrors = [...]error{memoryLimit: ErrMemory, processLimit: ErrProcesses}

// keepStarter is the time for which an idle supervisor keeps its starter, whose rules keep deleted files on the disk.
const keepStarter = time.Second

type supervisor struct {
	family
	link      *link
	protected protection
	current   atomic.Pointer[run] // for the broker
	ownPeak   int64               // as last read
	rules     confine.CommandRules
	starter   chan<- *running // to a thread that has entered the rules; can be nil
	orders    chan order      // closed when the worker has ended
	orphaned  chan os.Signal
}

// supervise runs commands, one at a time, until the worker or the guard ends.
func supervise(fd int) {
	s := &supervisor{orders: make(chan order), orphaned: make(chan os.Signal, 1)}
	outlastSignals()
	signal.Notify(s.orphaned, guardEnded)
	s.link = openLink(fd)
	if s.link.receive(&s.protected) != nil {
		return
	}
	s.rules = confine.CommandRules{Hidden: s.protected.Hidden, ReadOnly: s.protected.ReadOnly, MaxLandlock: s.protected.MaxLandlock}
	var err error
	s.family, err = newFamily()
	// A command shares its rules with the thread that starts it, and could otherwise trace that.
	err = errors.Join(err, unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0), s.newStarter(nil))
	if s.link.send(faultOf(err)) != nil || err != nil {
		return
	}
	go s.receiveOrders()
	idle := time.After(keepStarter)
	for {
		select {
		case o, ok := <-s.orders:
			if !ok || o.Run != nil && !s.run(o) {
				return
			}
			idle = time.After(keepStarter)
		case <-idle:
			s.endStarter()
		case <-s.orphaned:
			return
		}
	}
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
		s.orders <- o
	}
}

// running is a command in its supervisor.
type running struct {
	*run
	output    [2]int
	started   chan struct{} // closed when the first process exists, or cannot start
	lingering chan struct{} // closed if the first process has ended before the others
	gone      chan struct{} // closed when all have ended, and the next two fields are valid
	status    syscall.WaitStatus
	err       error

	reapedCPU, reapedPeak atomic.Int64
}

// run runs a command and reports its end. It returns false if the supervisor must end.
func (s *supervisor) run(o order) (goOn bool) {
	r := &running{run: o.Run, output: o.output, started: make(chan struct{}), lingering: make(chan struct{}), gone: make(chan struct{})}
	s.begin(r)
	var last news
	var grace <-chan time.Time
	stop := func(limit time.Duration) {
		<-r.started
		if grace == nil {
			s.terminate()
		} else if limit >= r.Grace {
			return
		}
		grace = time.After(limit)
	}
	orders, lingering, goOn := s.orders, r.lingering, true
	tick := time.NewTimer(watchInterval)
	defer tick.Stop()
	for !last.Ended {
		select {
		case <-r.gone:
			last.Ended = true
		case <-lingering:
			lingering = nil
			stop(r.Grace)
		case <-grace:
			s.killUntil(r.gone)
		case <-s.orphaned:
			goOn = false
			stop(min(r.Grace, orphanGrace))
		case o, ok := <-orders:
			if !ok {
				orders, goOn = nil, false
				defer emptyLater(r.Folders)()
				stop(min(r.Grace, orphanGrace))
			} else if o.Kill {
				s.killUntil(r.gone)
			} else {
				stop(r.Grace)
			}
		case <-tick.C:
			began := time.Now()
			s.measure(r, &last)
			if last.Exceeded != 0 {
				s.killUntil(r.gone)
			}
			const share = 25 // measuring takes at most this part of the time
			tick.Reset(min(max(watchInterval, share*time.Since(began)), time.Second))
			s.link.offer(last)
		}
	}
	last.Usage = Usage{CPU: max(last.Usage.CPU, time.Duration(r.reapedCPU.Load())), Peak: max(last.Usage.Peak, s.beyondOwnPeak(r.reapedPeak.Load()))}
	last.Status, last.Fault = r.status, faultOf(r.err)
	return goOn && s.link.send(last) == nil
}

// beyondOwnPeak returns the peak memory that the kernel reports for a child. A child inherits the peak of this process,
// so the result is 0 unless the child has exceeded it.
func (s *supervisor) beyondOwnPeak(peak int64) int64 {
	const margin = 1 << 20 // the kernel counts pages only approximately
	if peak > s.ownPeak+margin {
		s.ownPeak = procfs.StatusOf(os.Getpid()).Peak
	}
	if peak > s.ownPeak+margin {
		return peak
	}
	return 0
}

// measure updates the figures of a running command, and notes a limit that it exceeds.
func (s *supervisor) measure(r *running, n *news) {
	members, deleted := s.members(), deletedFiles{}
	cpu, memory := time.Duration(r.reapedCPU.Load()), int64(0)
	each := make([]int64, len(members))
	for i, pid := range members {
		_, used := procfs.Stat(pid)
		each[i] = procfs.StatusOf(pid).Held
		cpu, memory = cpu+used, memory+each[i]
		deleted.addOpen(pid, r.Folders)
	}
	// The sum counts the pages that processes share several times. The exact figure costs much more.
	if len(members) > 1 && (memory > n.Usage.Peak || r.Memory > 0 && memory > r.Memory) {
		for i, pid := range members {
			if share, ok := procfs.ShareOf(pid); ok {
				memory += share - each[i]
			} else if procfs.StatusOf(pid).Held == 0 {
				memory -= each[i] // it has ended, and the others have its share
			}
		}
	}
	n.Usage = Usage{CPU: max(cpu, n.Usage.CPU), Memory: memory, Peak: max(memory, n.Usage.Peak)}
	n.HiddenBytes = deleted.total()
	if r.Memory > 0 && memory > r.Memory {
		n.Exceeded = memoryLimit
	} else if len(members) > MaxProcesses {
		n.Exceeded = processLimit
	}
}

// begin passes a command to a thread that is confined as the command must be.
func (s *supervisor) begin(r *running) {
	s.current.Store(r.run)
	if s.starter == nil || !s.rules.Current(r.Folders) {
		r.err = s.newStarter(r.Folders)
	}
	if r.err != nil {
		go r.live()
	} else {
		s.starter <- r
	}
}

// newStarter replaces the thread that starts commands, and its broker.
func (s *supervisor) newStarter(folders []string) error {
	s.endStarter()
	commands, entered := make(chan *running, 1), make(chan error)
	go func() {
		runtime.LockOSThread() // for good, so the thread ends with this function
		listener, err := s.rules.Enter(folders)
		entered <- err
		if err != nil {
			return
		}
		go confine.Broker{MayReach: s.reaches, MayChange: func(path string) bool {
			return !s.protected.contains(path) || withinAny(path, s.current.Load().Folders)
		}}.Serve(listener)
		for r := range commands {
			r.live()
		}
	}()
	err := <-entered
	if err == nil {
		s.starter = commands
	}
	return err
}

func (s *supervisor) endStarter() {
	if s.starter != nil {
		close(s.starter)
		s.starter = nil
	}
}

// live starts the command, and reaps its processes.
func (r *running) live() {
	defer close(r.gone)
	first, err := 0, r.err
	if err == nil {
		first, err = r.start()
	}
	_, _ = unix.Close(r.output[0]), unix.Close(r.output[1])
	close(r.started)
	if err != nil {
		r.err = err
		return
	}
	for options := unix.WALL; ; {
		var status syscall.WaitStatus
		var used syscall.Rusage
		pid, err := syscall.Wait4(-1, &status, options, &used)
		r.reapedCPU.Add(int64(processorTime(&used)))
		r.reapedPeak.Store(max(r.reapedPeak.Load(), used.Maxrss<<10))
		switch {
		case errors.Is(err, unix.ECHILD):
			return
		case pid == first:
			r.status, first, options = status, -2, unix.WALL|unix.WNOHANG
		case pid == 0:
			close(r.lingering)
			options = unix.WALL
		}
	}
}

func (r *running) start() (pid int, err error) {
	if min(r.output[0], r.output[1]) < 0 {
		return 0, errors.New("the supervisor has not received the descriptors for the output")
	}
	attr := &syscall.ProcAttr{Dir: r.Folders[0], Env: r.Env, Files: []uintptr{0, uintptr(r.output[0]), uintptr(r.output[1])},
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGKILL}}
	var denied error
	for _, path := range r.candidates() {
		err = whileBusy(func() (err error) { pid, err = syscall.ForkExec(path, r.Argv, attr); return err })
		errno, _ := errors.AsType[syscall.Errno](err)
		switch errno {
		case 0, unix.EAGAIN, unix.ENOMEM, unix.EMFILE, unix.ENFILE: // not the fault of the command
			return pid, os.NewSyscallError("fork", err)
		case unix.EACCES:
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
			dir = filepath.Join(r.Folders[0], dir)
		}
		var st unix.Stat_t
		if path := dir + "/" + name; unix.Stat(path, &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFREG {
			paths = append(paths, path)
		}
	}
	return paths
}

// emptyLater returns a function that frees the disk of the folders of a dead worker. It leaves alone any folders that a new
// worker has created under the same names. That worker also removes what remains.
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
