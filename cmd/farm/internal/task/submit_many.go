package task

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/work"
	"farm/tasks"
)

// callsMany reports whether the task calls a method in a selection of namespaces.
func (o *submitOptions) callsMany() bool {
	return o.Task.Call != "" && tasks.IsSelection(o.Task.Namespace)
}

// callInEach calls the method in each selected namespace. The IDs are as in tasks.View.Run, and each namespace has its own
// folder in --out-dir.
func (a *actions) callInEach(ctx context.Context, conn *connect.Connection, src work.Source, o *submitOptions) error {
	names, _, err := connect.SelectNamespaces(ctx, conn, o.Task.Namespace)
	if err != nil {
		return err
	}
	id := cmp.Or(o.Task.ID, tasks.NewID())
	return cmdline.ForEach(ctx, a.io, names, func(ctx context.Context, ns string) (func() error, error) {
		t := o.Task
		t.Namespace, t.ID = ns, fmt.Sprintf("%s-%d", id, slices.Index(names, ns))
		if o.detach {
			return func() error { return a.runDetached(ctx, conn, t, o.json) }, nil
		}
		info, err := conn.Run(ctx, t)
		if info == nil {
			return a.showUnfinished(ctx, conn, t.ID, err), nil
		}
		outDir := o.outDir
		if outDir != "" {
			outDir = filepath.Join(outDir, ns)
		}
		return func() error {
			if err := a.showExec(src, ns, info, o.json); err != nil {
				work.SaveFailedFiles(ctx, a.io, conn, info, outDir)
				return err
			}
			return work.SaveFiles(ctx, a.io, conn, info, outDir)
		}, nil
	})
}
