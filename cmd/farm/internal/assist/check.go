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

// MaxSource is the largest number of bytes that the command and the kernel read as source.
// Namespaces accept fewer; their check reports the exact limit.
const MaxSource = 4 << 20

// Check checks a cell against the items of a namespace as the farm would. It returns the
// *tasks.TaskError that the task would have.
func Check(items map[string][]byte, engine, source string) error {
	return checkError(namespace.CheckForEngine(items, engine, source))
}

// EngineIn returns the engine that a cell of this process requests in a namespace with some items:
// the explicit engine, or the setting FARM_ENGINE if the namespace is empty.
func EngineIn(items map[string][]byte, explicit string) string {
	return taskopts.ChooseEngine(explicit, taskopts.ConfiguredEngine(), len(items))
}

// checkError returns the *tasks.TaskError for an error of the compiler. It returns nil if the check
// itself has failed, so that the farm decides.
func checkError(err error) error {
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
	for _, im := range nsimport.List(source) {
		names = append(names, im.Namespace)
	}
	if len(names) > maxCheckedNamespaces || slices.Contains(names, ns) {
		return nil
	}
	if ns != "" {
		names = append(names, ns)
	}
	for again := false; ; again = true {
		stored := namespace.Imports{}
		for _, name := range names {
			items, err := client.Namespace(name).Items(ctx)
			if errors.Is(err, tasks.ErrLimit) {
				return nil
			}
			if err != nil && !errors.Is(err, tasks.ErrNotFound) {
				return err
			}
			stored[name] = items
		}
		own := stored[ns]
		delete(stored, ns)
		_, err := stored.Compile(own, EngineIn(own, engine), source)
		if bad := checkError(err); bad == nil || again {
			return bad
		}
		// A task that finished after the read can have declared the missing name. If no
		// task is unfinished now, the second check is final.
		if busy, err := haveUnfinishedTasks(ctx, client, names); busy || err != nil {
			return err
		}
	}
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
	if l, err := client.Loop(ctx, id); isResumed && err == nil && l.State != tasks.Succeeded {
		return false
	}
	return IsSkipped(ctx, client, ns, id)
}

func haveUnfinishedTasks(ctx context.Context, client *tasks.Client, namespaces []string) (bool, error) {
	for _, name := range namespaces {
		for _, state := range []tasks.State{tasks.Queued, tasks.Running} {
			if live, err := client.List(ctx, tasks.Filter{Namespace: name, State: state, Limit: 1}); err != nil || len(live) > 0 {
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
	e, ok := errors.AsType[*tasks.TaskError](outcome)
	if !ok || (e.Kind != "compile" && e.Kind != "not-allowed") {
		return
	}
	if err := client.Drop(ctx, id); err != nil {
		streams.Message("a retry of all failed tasks would run this cell again: %v", err)
	}
}
