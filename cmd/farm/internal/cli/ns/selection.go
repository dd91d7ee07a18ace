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

func (a *actions) forEachNamespace(ctx context.Context, conn *connect.Connection, spec string, do func(ctx context.Context, ns string) error) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, spec)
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
func (a *actions) changeTogether(ctx context.Context, conn *connect.Connection, spec string, do func(context.Context, *tasks.Namespace) error) error {
	names, many, err := connect.SelectNamespaces(ctx, conn, spec)
	if err != nil {
		return err
	}
	if !many {
		return do(a.io.WithWarnings(ctx), conn.Namespace(names[0]))
	}
	remarks, errs := map[string]*[]string{}, map[string]error{}
	for _, name := range names {
		remarks[name] = new([]string)
	}
	err = conn.View(names...).Together(a.io.WithWarnings(ctx), func(ctx context.Context, n *tasks.Namespace) error {
		own := remarks[n.Name()]
		return do(warning.To(ctx, func(text string) { *own = append(*own, text) }), n)
	})
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		for _, f := range failed.Failed {
			errs[f.Namespace] = f.Err
		}
	} else if err != nil {
		return err
	}
	// The changes are done. Show their warnings and errors in the order of the namespaces.
	return a.forEachName(ctx, names, func(ctx context.Context, ns string) error {
		for _, text := range *remarks[ns] {
			warning.Tell(ctx, text)
		}
		return errs[ns]
	})
}

// forEachName calls do for several namespaces, and shows their remarks and errors in order.
func (a *actions) forEachName(ctx context.Context, names []string, do func(ctx context.Context, ns string) error) error {
	var shown sync.Map // the copies of a fork share the remarks about their original
	// The batch puts off the requests for warnings until Flush, which makes them for all
	// namespaces.
	var batch warning.Batch
	defer batch.Flush(a.io.WithWarnings(ctx), names)
	return cmdline.ForEach(batch.Gather(ctx), a.io, names, func(ctx context.Context, ns string) (func() error, error) {
		var remarks []string
		err := do(warning.To(ctx, func(text string) { remarks = append(remarks, text) }), ns)
		return func() error {
			for _, text := range remarks {
				if _, isRepeated := shown.LoadOrStore(text, true); !isRepeated {
					a.io.Message("%s", text)
				}
			}
			return nil
		}, err
	})
}

// missingNamespace replaces the error for a missing variable if its whole namespace is
// missing.
func missingNamespace(ctx context.Context, ns *tasks.Namespace, err error) error {
	if !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	if _, missing := ns.Show(ctx); errors.Is(missing, tasks.ErrNotFound) {
		return missing
	}
	return err
}
