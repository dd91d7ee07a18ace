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

// This file puts commands into the sandbox, in two steps. The guard makes the mounts, and gives up
// its privileges. The supervisor inherits both, and adds the Landlock rules and the seccomp filter
// of a command. The broker (confine.Broker) decides the system calls that this filter cannot judge.
// sandbox_other.go has the stubs for other systems.

// guardAttr returns the attributes of a guard.
func guardAttr(protected protection) *syscall.SysProcAttr {
	if protected.usesMounts() {
		return confine.CoverAttr()
	}
	return &syscall.SysProcAttr{Setsid: true}
}

// confineGuard confines the calling thread of a guard, and with it the supervisor that it starts.
func confineGuard(protected protection) error {
	if protected.usesMounts() {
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
	current    atomic.Pointer[runRequest] // the current command, for the broker
	deviations atomic.Uint32              // confine.Deviations on the current command
	rules      confine.CommandRules
	toThread   chan<- *running // passes commands to the confined thread; nil if there is none
}

// confineSupervisor prepares a supervisor for commands in the sandbox.
func confineSupervisor(protected protection) (family, starter, error) {
	s := &confinedStarter{protected: protected}
	s.rules = confine.CommandRules{Hidden: s.protected.Hidden, ReadOnly: s.protected.ReadOnly, MaxLandlock: s.protected.MaxLandlock}
	var familyErr error
	s.family, familyErr = newDescendants()
	// A command is in the Landlock domain of the thread that starts it, and could trace that thread
	// if this process were dumpable.
	dumpableErr := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	// A first thread shows whether the system permits the confinement.
	threadErr := s.newThread(confine.Access{})
	return s.family, s, errors.Join(familyErr, dumpableErr, threadErr)
}

// begin passes a command to a thread that is confined as the command must be.
func (s *confinedStarter) begin(r *running) {
	s.current.Store(r.runRequest)
	s.deviations.Store(0)
	if s.toThread == nil || !s.rules.Current(r.Access) {
		r.err = s.newThread(r.Access)
	}
	// With an error, r.execute starts nothing and only reports it, so it needs no confined thread.
	if r.err != nil {
		go r.execute()
	} else {
		s.toThread <- r
	}
}

// newThread replaces the thread that starts commands, and its broker.
func (s *confinedStarter) newThread(access confine.Access) error {
	s.release()
	commands := make(chan *running, 1)
	entered := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with this function
		listener, err := s.rules.Enter(access)
		entered <- err
		if err != nil {
			return
		}
		broker := confine.Broker{MayReach: s.family.containsTarget, MayChange: s.mayChange, IsPrivate: s.isPrivate, OnDeviation: s.recordDeviation}
		go broker.Serve(listener) // on another thread, so outside the command's sandbox
		for r := range commands {
			r.execute()
		}
	}()
	err := <-entered
	if err == nil {
		s.toThread = commands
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

// isPrivate reports whether a real path is in the current command's own folders.
func (s *confinedStarter) isPrivate(path string) bool {
	return withinAny(path, s.current.Load().Folders)
}

func (s *confinedStarter) recordDeviation(d confine.Deviations) { s.deviations.Or(uint32(d)) }

// annotate implements starter.
func (s *confinedStarter) annotate(last *statusMessage) {
	last.Deviations = confine.Deviations(s.deviations.Load())
	last.Remounted = s.rules.Remounted()
}

// release implements starter. It ends the confined thread.
func (s *confinedStarter) release() {
	s.rules.Release()
	if s.toThread != nil {
		close(s.toThread)
		s.toThread = nil
	}
}
