//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"errors"
	"runtime"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/confine"
)

// guardAttr returns the attributes of a guard.
func guardAttr(protected protection) *syscall.SysProcAttr {
	if len(protected.CoveredHidden) > 0 { // the pair uses mounts
		return confine.CoverAttr()
	}
	return &syscall.SysProcAttr{Setsid: true}
}

// confineGuard confines the calling thread of a guard, and with it the supervisor that it starts.
func confineGuard(protected protection) error {
	if len(protected.CoveredHidden) > 0 {
		if err := confine.Cover(protected.CoveredHidden, protected.CoveredReadOnly, protected.Copied); err != nil {
			return err
		}
	}
	return confine.EnterSupervision(protected.MaxLandlock)
}

// confinedStarter starts commands in the sandbox. Landlock and seccomp confine a thread, and its
// children inherit that. So the starter keeps one confined thread, and replaces it when a command
// needs other rules.
type confinedStarter struct {
	family     descendants
	protected  protection
	current    atomic.Pointer[run] // for the broker
	deviations atomic.Uint32       // confine.Deviations on the current command
	rules      confine.CommandRules
	thread     chan<- *running // to a thread that has entered the rules; can be nil
}

// confineSupervisor prepares a supervisor for commands in the sandbox.
func confineSupervisor(protected protection) (family, starter, error) {
	s := &confinedStarter{protected: protected}
	s.rules = confine.CommandRules{Hidden: s.protected.Hidden, ReadOnly: s.protected.ReadOnly, MaxLandlock: s.protected.MaxLandlock}
	var err error
	s.family, err = newDescendants()
	// A command is in the Landlock domain of the thread that starts it, and could trace that thread
	// if this process were dumpable.
	err = errors.Join(err, unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0), s.newThread(confine.Access{}))
	return s.family, s, err
}

// begin passes a command to a thread that is confined as the command must be.
func (s *confinedStarter) begin(r *running) {
	s.current.Store(r.run)
	s.deviations.Store(0)
	if s.thread == nil || !s.rules.Current(r.Access) {
		r.err = s.newThread(r.Access)
	}
	// With an error, r.live starts nothing and only reports it, so it needs no confined thread.
	if r.err != nil {
		go r.live()
	} else {
		s.thread <- r
	}
}

// newThread replaces the thread that starts commands, and its broker.
func (s *confinedStarter) newThread(access confine.Access) error {
	s.idle()
	commands, entered := make(chan *running, 1), make(chan error)
	go func() {
		runtime.LockOSThread() // for good, so the thread ends with this function
		listener, err := s.rules.Enter(access)
		entered <- err
		if err != nil {
			return
		}
		go confine.Broker{MayReach: s.family.reaches, MayChange: s.mayChange, IsPrivate: s.isPrivate, OnDeviation: s.recordDeviation}.Serve(listener)
		for r := range commands {
			r.live()
		}
	}()
	err := <-entered
	if err == nil {
		s.thread = commands
	}
	return err
}

// mayChange reports whether the current command can change the file at a real path.
func (s *confinedStarter) mayChange(path string) bool {
	// The command's own folders lie inside a protected one, the work folder.
	if s.protected.contains(path) {
		return s.isPrivate(path)
	}
	access := s.current.Load().Access
	return !withinAny(path, access.ReadOnly) || withinAny(path, access.Writable)
}

func (s *confinedStarter) isPrivate(path string) bool {
	return withinAny(path, s.current.Load().Folders)
}

func (s *confinedStarter) recordDeviation(e confine.Deviations) { s.deviations.Or(uint32(e)) }

func (s *confinedStarter) finish(last *news) {
	last.Deviations = confine.Deviations(s.deviations.Load())
	last.Remounted = s.rules.Remounted()
}

func (s *confinedStarter) idle() {
	s.rules.Release()
	if s.thread != nil {
		close(s.thread)
		s.thread = nil
	}
}
