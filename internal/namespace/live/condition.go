package live

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/work/nsimport"
)

// Code that calls farm.Wait with a false condition ends its run, and the scheduler runs the task
// again later. This file records how the code has waited, and computes its guard: a hash that is
// equal for tasks that wait for the same condition.

// waitState records how the code of a run waits. The code changes it from any goroutine.
type waitState struct {
	waits       atomic.Bool // the code has called Wait with a false condition
	passedWait  atomic.Bool // the code has called Wait with a true condition
	inLibrary   atomic.Bool // the false condition was in package coord, and not in the user's code
	channelFull atomic.Bool // the false condition was room in a channel of package coord

	sentValue         atomic.Bool // the code has put a value into a container of package coord
	usedChannel       atomic.Bool
	closedFullChannel atomic.Bool
	// usesTask means that the code has asked for a fact of this task alone, such as its ID.
	// usesArgs means that it has asked for the task's arguments.
	usesTask, usesArgs atomic.Bool
}

// wait is farm.Wait. Like os.Exit, it runs no deferred calls, so the code cannot recover from it.
func (s *hostPackages) wait(cond bool) {
	state := &s.submissions.Load().waitState
	if cond {
		state.passedWait.Store(true)
		return
	}
	state.waits.Store(true)
	s.exit(0)
}

// libraryMembers returns the functions that package coord declares without a body.
func (s *hostPackages) libraryMembers() map[string]any {
	wait := func(cond bool) {
		if !cond {
			s.submissions.Load().inLibrary.Store(true)
		}
		s.wait(cond)
	}
	return map[string]any{
		"wait":      wait,
		"recordPut": func() { s.submissions.Load().sentValue.Store(true) },
		"waitForRoom": func(hasSpace bool) {
			state := &s.submissions.Load().waitState
			state.usedChannel.Store(true)
			if !hasSpace {
				state.channelFull.Store(true)
			}
			wait(hasSpace)
			state.sentValue.Store(true)
		},
		"recordClose": func(full bool) {
			state := &s.submissions.Load().waitState
			state.usedChannel.Store(true)
			state.closedFullChannel.CompareAndSwap(false, full) // once true, it stays true
		},
	}
}

// ownTask returns the running task, and records that the code has used a fact that differs between
// tasks, such as the ID. Another task with the same code could then take another course.
func (s *hostPackages) ownTask() *ns.TaskInfo {
	if subs := s.submissions.Load(); subs != nil {
		subs.usesTask.Store(true)
	}
	return s.task.Load()
}

// arguments returns the arguments of the running task, and records that the code has used them.
func (s *hostPackages) arguments() map[string]string {
	if subs := s.submissions.Load(); subs != nil {
		subs.usesArgs.Store(true)
	}
	return s.task.Load().Args
}

// Condition tells the scheduler what the last run is waiting for, and how it has used channels.
func (l *Loaded) Condition() nsimport.Condition { return l.condition }

// condition returns the condition of a run that has ended. main is its cell, or nil. submitted
// tells whether the run has submitted tasks.
func (t *tx) condition(main *unit, submitted bool) nsimport.Condition {
	state, run := &t.submissions.waitState, &t.run
	if !state.waits.Load() {
		return nsimport.Condition{Channel: state.usedChannel.Load(), Closes: state.closedFullChannel.Load()}
	}
	cond := nsimport.Condition{Room: state.channelFull.Load(), Sent: submitted || state.sentValue.Load()}
	ownScope := guardScope{name: run.Task.Namespace, env: t.live.env, importedNamespaces: t.live.importedNamespaces.byName}
	if main != nil {
		ownScope.env = main.Env
	}
	ownScope.aliases = ownScope.env.Aliases(nsimport.List(run.Source))
	// If the code has stopped at its first wait, the source of that condition is the guard.
	// Otherwise only tasks with exactly the same work can share a guard.
	guard, found := nsimport.FirstGuard(run.Source, run.Call, ownScope)
	stoppedAtFirstWait := found && !state.passedWait.Load() && guard.Library == state.inLibrary.Load()
	switch {
	case stoppedAtFirstWait:
		cond.Guard, cond.GuardIn = hashOf(guard.Namespace, guard.Text), guard.Namespace
	case !state.usesTask.Load() && !submitted: // the same work on the same state takes the same course
		var args map[string]string
		if state.usesArgs.Load() {
			args = run.Task.Args
		}
		cond.Guard = hashOf(run.Task.Namespace, run.Task.Job, run.Engine, run.Source, run.Call, run.Inputs, run.Encoded, args, run.Task.Files, fmt.Sprint(run.Message, run.Strict))
	}
	return cond
}

// hashOf returns a hash of strings, and of slices and maps of them. It is never 0, which means no
// guard.
func hashOf(parts ...any) uint64 {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", parts) // a hash accepts every write
	return binary.BigEndian.Uint64(h.Sum(nil)) | 1
}

// guardScope implements nsimport.Scope. It lets nsimport.FirstGuard follow calls into the
// declarations of a namespace and of its imports.
type guardScope struct {
	name               string
	env                *cell.Env
	aliases            map[string]string // namespaces by alias
	importedNamespaces map[string]cell.ImportedNamespace
}

func (s guardScope) Name() string { return s.name }

func (s guardScope) Source(function string) string {
	if d := s.env.Find(function); d != nil && strings.HasPrefix(d.Source, "func") {
		return d.Source
	}
	return ""
}

func (s guardScope) HasMethod(name string) bool {
	return slices.ContainsFunc(s.env.Decls, func(d *cell.Decl) bool { return strings.HasSuffix(d.Key, "."+name) })
}

func (s guardScope) Import(alias string) nsimport.Scope {
	if imported, ok := s.importedNamespaces[s.aliases[alias]]; ok {
		return guardScope{name: s.aliases[alias], env: imported.Env}
	}
	return nil
}
