package job

import (
	"context"
	"errors"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/tasks"
)

// loadFold reads and checks the file of --fold-source. Without that flag, the namespace of the fold
// must already have the function, which is checked once the farm is connected, and the returned
// source has only a name for messages.
func (a *actions) loadFold(opts *runOptions) (work.Source, error) {
	if opts.foldFile == "" {
		if opts.FoldCall != "" {
			opts.connectedCheck = opts.checkFoldFunction
		}
		return work.Source{Name: "command"}, nil
	}
	src, err := work.ReadSource(a.io, opts.foldFile)
	if err != nil {
		return src, err
	}
	if _, err := src.CheckJobCell("", opts.FoldCall); err != nil {
		return src, work.ShowValueOrFailure(a.io, src, nil, err, "")
	}
	opts.Source = src.Text
	return src, nil
}

// checkFoldFunction returns an error if the namespace of the fold lacks its function.
func (o *runOptions) checkFoldFunction(ctx context.Context, conn *connect.Connection) error {
	items, err := conn.Namespace(o.FoldNamespace).Items(ctx)
	switch {
	case errors.Is(err, tasks.ErrLimit):
		// The namespace is too large to read, so the fold itself finds out.
		return nil
	case err != nil && !errors.Is(err, tasks.ErrNotFound):
		return err
	}
	declarations, err := namespace.Declarations(items)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(declarations, func(d namespace.DeclInfo) bool { return d.Key == o.FoldCall }) {
		return nil
	}
	variables, err := namespace.List(items)
	if err != nil {
		return err
	}
	holdsFunction := func(v namespace.VarInfo) bool { return v.Name == o.FoldCall && strings.HasPrefix(v.Type, "func") }
	if slices.ContainsFunc(variables, holdsFunction) {
		return nil
	}
	return usage.Errorf("run: namespace %s has no function %s; name the file that declares it with --fold-source FILE.go, or first run \"farm submit --ns %s FILE.go\"",
		o.FoldNamespace, o.FoldCall, o.FoldNamespace)
}
