package assist

import (
	"context"
	"errors"
	"slices"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/namespace"
	"farm/internal/namespace/jobcode"
	"farm/internal/work/nsimport"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// This file checks a cell before it is submitted, so that a mistake creates no task.

// MaxSource is the largest number of bytes that the command and the kernel read as source.
// Namespaces accept fewer; their check reports the exact limit.
const MaxSource = 4 << 20

// Check checks a cell against the items of a namespace as the farm would. It returns the
// *tasks.TaskError that the task would have.
func Check(items map[string][]byte, engine, source string) error {
	return asTaskError(namespace.CheckForEngine(items, engine, source))
}

// EngineIn returns the engine that a cell of this process requests in a namespace with some items:
// the explicit engine, or the setting FARM_ENGINE if the namespace is empty.
func EngineIn(items map[string][]byte, explicit string) string {
	return taskopts.ChooseEngine(explicit, taskopts.ConfiguredEngine(), len(items))
}

// asTaskError returns the *tasks.TaskError for an error of the compiler. It returns nil if the
// check itself has failed, so that the farm decides.
func asTaskError(err error) error {
	if refusal := jobcode.OfCompiler(err); refusal != nil {
		return &tasks.TaskError{Kind: refusal.Code, Message: refusal.Message}
	}
	return nil
}

// maxCheckedNamespaces is the number of namespaces that CheckIn reads.
const maxCheckedNamespaces = 8

// CheckIn checks a cell against the current content of a namespace and of its imports. ns is empty
// for a private namespace. The farm decides instead if the namespaces are too large to read, or if
// unfinished tasks can change them.
func CheckIn(ctx context.Context, client *tasks.Client, ns, engine, source string) error {
	var names []string
	for _, imported := range nsimport.List(source) {
		names = append(names, imported.Namespace)
	}
	importsItself := slices.Contains(names, ns) // left to the farm too
	if len(names) > maxCheckedNamespaces || importsItself {
		return nil
	}
	if ns != "" {
		names = append(names, ns)
	}
	isInvalid, err := compileIn(ctx, client, names, ns, engine, source)
	if !isInvalid {
		return err
	}
	// The error can be outdated: another task can declare a missing name, or has done so since the
	// read. If no task is unfinished now, a second check is final.
	if busy, err := haveUnfinishedTasks(ctx, client, names); busy || err != nil {
		return err
	}
	_, err = compileIn(ctx, client, names, ns, engine, source)
	return err
}

// compileIn reads the named namespaces, and compiles a cell of ns against them. isInvalid reports
// whether err is about the cell, and not about a failed read.
func compileIn(ctx context.Context, client *tasks.Client, names []string, ns, engine, source string) (isInvalid bool, err error) {
	imports := namespace.Imports{}
	for _, name := range names {
		items, err := client.Namespace(name).Items(ctx)
		if errors.Is(err, tasks.ErrLimit) { // too large to read, so the farm decides
			return false, nil
		}
		if err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return false, err
		}
		imports[name] = items
	}
	ownItems := imports[ns]
	delete(imports, ns)
	_, err = imports.Compile(ownItems, EngineIn(ownItems, engine), source)
	err = asTaskError(err)
	return err != nil, err
}

// IsSkipped reports whether the cell with an ID has already run in a namespace, so that the farm
// will skip it. The ID can be empty. Such a cell need not pass CheckIn, because later commands of
// its script can have changed or removed its variables.
func IsSkipped(ctx context.Context, client *tasks.Client, ns, id string) bool {
	if ns == "" || id == "" {
		return false
	}
	// After an error, assume that the cell has not run.
	hasRun, _ := client.Namespace(ns).HasRun(ctx, id)
	return hasRun
}

// IsLoopSkipped is IsSkipped for a loop. The resumption of an unfinished loop can bring new code,
// which needs the check.
func IsLoopSkipped(ctx context.Context, client *tasks.Client, ns, id string, isResumed bool) bool {
	if loop, err := client.Loop(ctx, id); isResumed && err == nil && loop.State != tasks.Succeeded {
		return false
	}
	return IsSkipped(ctx, client, ns, id)
}

func haveUnfinishedTasks(ctx context.Context, client *tasks.Client, namespaces []string) (bool, error) {
	for _, name := range namespaces {
		for _, state := range []tasks.State{tasks.Queued, tasks.Running} {
			live, err := client.List(ctx, tasks.Filter{Namespace: name, State: state, Limit: 1})
			if err != nil || len(live) > 0 {
				return len(live) > 0, err
			}
		}
	}
	return false, nil
}

// RemoveTypo removes the task of a cell that a person has typed, if the cell has failed to compile.
// The person corrects the cell and runs it again, so a later retry of all failed tasks could repeat
// its effect.
func RemoveTypo(ctx context.Context, streams *console.Streams, client *tasks.Client, id string, outcome error) {
	taskErr, ok := errors.AsType[*tasks.TaskError](outcome)
	if !ok || !isCompileFailure(taskErr) {
		return
	}
	if err := client.Drop(ctx, id); err != nil {
		streams.Message("a retry of all failed tasks would run this cell again: %v", err)
	}
}

// isCompileFailure reports whether the compiler has refused a cell, so that the cell has not run.
func isCompileFailure(err *tasks.TaskError) bool {
	return err.Kind == "compile" || err.Kind == "not-allowed"
}
