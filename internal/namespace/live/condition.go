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
	waits       atomic.Bool // it has waited for a false condition
	passed      atomic.Bool // it has waited for a true one
	inLibrary   atomic.Bool // package coord has found the false condition
	channelFull atomic.Bool // that condition is space in a channel

	// put means that the code has sent a value, channel that it has used a channel, and closes that
	// it has closed a full channel.
	put, channel, closes atomic.Bool
	// usesTask means that the code has asked for a fact of this task alone, such as its ID.
	// usesArgs means that it has asked for the task's arguments.
	usesTask, usesArgs atomic.Bool
}

// wait is farm.Wait. Like os.Exit, it runs no deferred calls, so the code cannot recover from it.
func (s *hostPackages) wait(cond bool) {
	n := &s.submissions.Load().waitState
	if cond {
		n.passed.Store(true)
		return
	}
	n.waits.Store(true)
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
		"recordPut": func() { s.submissions.Load().put.Store(true) },
		"waitForRoom": func(hasSpace bool) {
			n := &s.submissions.Load().waitState
			n.channel.Store(true)
			if !hasSpace {
				n.channelFull.Store(true)
			}
			wait(hasSpace)
			n.put.Store(true)
		},
		"recordClose": func(full bool) {
			n := &s.submissions.Load().waitState
			n.channel.Store(true)
			n.closes.CompareAndSwap(false, full) // once true, it stays true
		},
	}
}

// ownTask returns the running task, and records that the code has used a fact that differs between
// tasks, such as the ID. Another task with the same code could then take another course.
func (s *hostPackages) ownTask() *ns.TaskInfo {
	if x := s.submissions.Load(); x != nil {
		x.usesTask.Store(true)
	}
	return s.task.Load()
}

func (s *hostPackages) arguments() map[string]string {
	if x := s.submissions.Load(); x != nil {
		x.usesArgs.Store(true)
	}
	return s.task.Load().Args
}

// Condition tells the scheduler what the last run is waiting for, and how it has used channels.
func (l *Loaded) Condition() nsimport.Condition { return l.condition }

// condition returns the condition of a run that has ended. main is its cell, or nil.
func (t *tx) condition(main *unit, submitted bool) nsimport.Condition {
	n, r := &t.submissions.waitState, &t.run
	if !n.waits.Load() {
		return nsimport.Condition{Channel: n.channel.Load(), Closes: n.closes.Load()}
	}
	c := nsimport.Condition{Room: n.channelFull.Load(), Sent: submitted || n.put.Load()}
	own := scope{name: r.Task.Namespace, env: t.live.env, importedNamespaces: t.live.importedNamespaces.byName}
	if main != nil {
		own.env = main.Env
	}
	own.aliases = own.env.Aliases(nsimport.List(r.Source))
	// If the code has stopped at its first wait, the source of that condition is the guard.
	// Otherwise only tasks with exactly the same work can share a guard.
	switch g, found := nsimport.FirstGuard(r.Source, r.Call, own); {
	case found && !n.passed.Load() && g.Library == n.inLibrary.Load():
		c.Guard, c.GuardIn = hashOf(g.Namespace, g.Text), g.Namespace
	case !n.usesTask.Load() && !submitted: // the same work on the same state takes the same course
		var args map[string]string
		if n.usesArgs.Load() {
			args = r.Task.Args
		}
		c.Guard = hashOf(r.Task.Namespace, r.Task.Job, r.Engine, r.Source, r.Call, r.Inputs, r.Encoded, args, r.Task.Files, fmt.Sprint(r.Message, r.Strict))
	}
	return c
}

// hashOf returns a hash of strings, and of slices and maps of them. It is never 0.
func hashOf(parts ...any) uint64 {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%q", parts) // a hash accepts every write
	return binary.BigEndian.Uint64(h.Sum(nil)) | 1
}

// scope implements nsimport.Scope.
type scope struct {
	name               string
	env                *cell.Env
	aliases            map[string]string // namespaces by alias
	importedNamespaces map[string]cell.ImportedNamespace
}

func (s scope) Name() string { return s.name }

func (s scope) Source(function string) string {
	if d := s.env.Find(function); d != nil && strings.HasPrefix(d.Source, "func") {
		return d.Source
	}
	return ""
}

func (s scope) HasMethod(name string) bool {
	return slices.ContainsFunc(s.env.Decls, func(d *cell.Decl) bool { return strings.HasSuffix(d.Key, "."+name) })
}

func (s scope) Import(alias string) nsimport.Scope {
	if g, ok := s.importedNamespaces[s.aliases[alias]]; ok {
		return scope{name: s.aliases[alias], env: g.Env}
	}
	return nil
}
