package ns

import (
	"context"
	"errors"
	"sync"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file applies a change to each namespace of a selection, such as "c{0..3}". The changes run
// in parallel, and pass their warnings through their contexts (see warning.To). The warnings and
// errors are then printed in the order of the namespaces.

// forEachNamespace calls do for each namespace of a selection.
func (a *actions) forEachNamespace(ctx context.Context, conn *connect.Connection, selection string, do func(ctx context.Context, ns string) error) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	if !many {
		return do(a.io.WithWarnings(ctx), names[0])
	}
	return a.forEachName(ctx, names, do)
}

// changeTogether is like forEachNamespace for a change of one variable. If a loop runs in the
// namespaces, all changes take effect between the same two rounds.
func (a *actions) changeTogether(ctx context.Context, conn *connect.Connection, selection string, do func(context.Context, *tasks.Namespace) error) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	if !many {
		return do(a.io.WithWarnings(ctx), conn.Namespace(names[0]))
	}
	// Each namespace has its own slice, so that the parallel calls do not write to the map.
	warnings := map[string]*[]string{}
	for _, name := range names {
		warnings[name] = new([]string)
	}
	err = conn.View(names...).Together(a.io.WithWarnings(ctx), func(ctx context.Context, n *tasks.Namespace) error {
		ownWarnings := warnings[n.Name()]
		return do(warning.To(ctx, func(text string) { *ownWarnings = append(*ownWarnings, text) }), n)
	})
	errs := map[string]error{}
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		for _, f := range failed.Failed {
			errs[f.Namespace] = f.Err
		}
	} else if err != nil {
		return err
	}
	// The changes are done. Show their warnings and errors in the order of the namespaces.
	return a.forEachName(ctx, names, func(ctx context.Context, ns string) error {
		for _, text := range *warnings[ns] {
			warning.Tell(ctx, text)
		}
		return errs[ns]
	})
}

// forEachName calls do for several namespaces, and shows their warnings and errors in order.
func (a *actions) forEachName(ctx context.Context, names []string, do func(ctx context.Context, ns string) error) error {
	var shown sync.Map // a warning about the original of a fork would repeat for each copy
	// Some warnings need a request of their own. The batch defers these requests, and Flush makes
	// them for all namespaces together.
	var batch warning.Batch
	defer batch.Flush(a.io.WithWarnings(ctx), names)
	return cmdline.ForEach(batch.Gather(ctx), a.io, names, func(ctx context.Context, ns string) (func() error, error) {
		var warnings []string
		err := do(warning.To(ctx, func(text string) { warnings = append(warnings, text) }), ns)
		return func() error {
			for _, text := range warnings {
				if _, isRepeated := shown.LoadOrStore(text, true); !isRepeated {
					a.io.Message("%s", text)
				}
			}
			return nil
		}, err
	})
}

// explainNotFound replaces the error for a missing variable if its whole namespace is
// missing.
func explainNotFound(ctx context.Context, ns *tasks.Namespace, err error) error {
	if !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	if _, missing := ns.Show(ctx); errors.Is(missing, tasks.ErrNotFound) {
		return missing
	}
	return err
}
