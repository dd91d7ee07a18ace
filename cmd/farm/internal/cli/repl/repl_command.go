package repl

import (
	"context"
	"errors"
	"fmt"
	"go/parser"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// errQuit ends a prompt.
var errQuit = errors.New("quit")

// replCommands are the commands of a prompt, in the order of :help.
var replCommands = []struct {
	name, arg, does string
	run             func(r *repl, ctx context.Context, arg string) error
}{
	{name: ":vars", does: "list the variables with their types and sizes", run: (*repl).vars},
	{name: ":decls", does: "list imports, types, functions and constants as Go source", run: (*repl).decls},
	{name: ":type", arg: "NAME", does: "describe a name, such as x, f, T, strings.Cut or x.field", run: (*repl).typeOf},
	{name: ":undo", does: "restore the version before the last change; again: go further back", run: (*repl).undo},
	{name: ":timeout", arg: "T", does: "let each later cell run for the time T, such as 2h (at first: 10m)", run: (*repl).setTimeout},
	{name: ":quit", does: "leave, like Ctrl-D", run: func(*repl, context.Context, string) error { return errQuit }},
}

// runCommand runs a command. The user can shorten its name.
func (r *repl) runCommand(ctx context.Context, text string) error {
	name, arg, _ := strings.Cut(text, " ")
	arg = strings.TrimSpace(arg)
	if name == ":help" || name == ":h" || name == ":" || name == ":?" {
		r.help()
		return nil
	}
	for _, cmd := range replCommands {
		if !strings.HasPrefix(cmd.name, name) {
			continue
		}
		hasArg, needsArg := arg != "", cmd.arg != ""
		if hasArg != needsArg {
			return usage.Errorf("usage: %s", strings.TrimSpace(cmd.name+" "+cmd.arg))
		}
		answered := r.reportSlowCall()
		defer answered()
		err := cmd.run(r, ctx, arg)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	}
	return usage.Errorf("there is no command %s; :help lists them", name)
}

// commandsWithPrefix returns the sorted names of commands. A space follows those with an argument.
func commandsWithPrefix(prefix string) []string {
	names := []string{":help"}
	for _, c := range replCommands {
		name := c.name
		if c.arg != "" {
			name += " "
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
}

func (r *repl) help() {
	fmt.Fprint(r.io.Out, `A cell runs as soon as its brackets and strings are closed, or after an empty
line. Pasted text runs at the next Enter. Tab completes names. Ctrl-C cancels
the running cell or discards the typed one. Ctrl-D leaves.
`)
	for _, c := range replCommands {
		fmt.Fprintf(r.io.Out, "  %-11s %s\n", strings.TrimSpace(c.name+" "+c.arg), c.does)
	}
}

// namespaceInfo returns the description of the namespace. A namespace that does not exist is empty.
func (r *repl) namespaceInfo(ctx context.Context) (*tasks.NamespaceInfo, error) {
	answered := r.reportSlowCall()
	defer answered()
	info, err := r.ns.Show(ctx)
	if errors.Is(err, tasks.ErrNotFound) {
		return &tasks.NamespaceInfo{Name: r.ns.Name()}, nil
	}
	return info, err
}

func (r *repl) vars(ctx context.Context, _ string) error {
	info, err := r.namespaceInfo(ctx)
	if err != nil {
		return err
	}
	view.PrintVariables(r.io, info.Variables)
	return nil
}

func (r *repl) decls(ctx context.Context, _ string) error {
	info, err := r.namespaceInfo(ctx)
	if err != nil {
		return err
	}
	for _, d := range info.Declarations {
		fmt.Fprintln(r.io.Out, present.Visible(view.DeclarationText(d)))
	}
	return nil
}

func (r *repl) typeOf(ctx context.Context, name string) error {
	if _, err := r.namespaceInfo(ctx); err != nil { // without a farm, the assistant would answer from its cache
		return err
	}
	inspection, found := r.assistant.Inspect(ctx, name, len(name))
	if _, err := parser.ParseExpr(name); err != nil || !found {
		return fmt.Errorf("%w: the namespace has no name %s", tasks.ErrNotFound, name)
	}
	fmt.Fprintln(r.io.Out, inspection.Declaration)
	return nil
}

// undo restores the previous version. The restore creates a new version, so r.undone
// remembers which version each undo restored, and the next undo goes further back.
func (r *repl) undo(ctx context.Context, _ string) error {
	info, err := r.namespaceInfo(ctx)
	if err != nil {
		return err
	}
	version := info.Version
	for r.undone[version] != 0 { // versions begin at 1
		version = r.undone[version]
	}
	if version <= 1 { // version 1 has no predecessor
		return fmt.Errorf("%w: there is nothing to undo", tasks.ErrNotFound)
	}
	if err := r.ns.Restore(r.io.WithWarnings(ctx), version-1); err != nil {
		return err
	}
	after, err := r.namespaceInfo(ctx)
	if err != nil {
		return err
	}
	if after.Version == info.Version+1 { // no other change happened in between
		r.undone[after.Version] = version - 1
	}
	r.io.Message("restored version %d as version %d", version-1, after.Version)
	return nil
}

func (r *repl) setTimeout(_ context.Context, text string) error {
	d, err := taskopts.ParseDuration(text)
	if err != nil || d <= 0 {
		return usage.Errorf(":timeout needs a duration above 0, such as 90s or 2h")
	}
	r.timeout = d
	return nil
}
