// Package repl has the prompt that runs cells in a namespace.
package repl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/lineedit"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.replCommand()}
}

// slowCall is the time after which the prompt reports that a call has no answer yet.
const slowCall = 2 * time.Second

func (a *actions) replCommand() *cli.Command {
	var engine string
	return &cli.Command{
		Name:      "repl",
		Usage:     "open a prompt in a namespace",
		UsageText: "farm repl [flags] NS",
		Description: "Each cell runs as a task in NS. A cell continues on the next line while a bracket or string is open, or after an " +
			"operator; an empty line ends it. Pasted text runs as one cell at the next Enter. Tab completes names, and :help " +
			"lists the commands. Ctrl-C cancels the running cell, Ctrl-D closes the prompt.\n\n" +
			"Without a terminal the command reads cells that are separated by empty lines. The first failure ends the command, " +
			"with its exit code.\n\n" +
			"The history is in $XDG_STATE_HOME/farm/repl_history (default: ~/.local/state/farm/repl_history).",
		Flags: []cli.Flag{cmdline.AddrFlag(), work.EngineFlag(&engine)},
		Action: a.farm.Action(1, 1, func(ctx context.Context, conn *connect.Connection, _ *cli.Context, args []string) error {
			if err := connect.RefuseGroup(args[0], "a prompt belongs to one: \"farm exec\" runs a cell in a group"); err != nil {
				return err
			}
			return a.runRepl(ctx, conn, args[0], engine)
		}),
	}
}

// repl is a prompt for one namespace.
type repl struct {
	io          *console.Streams
	conn        *connect.Connection
	ns          *tasks.Namespace
	assistant   *assist.Assistant
	interactive bool // whether the input is a terminal

	engine  string        // engine that the user has set, or ""
	timeout time.Duration // of each cell; 0: the default

	entry  entry             // the cell that the user is typing
	undone map[uint64]uint64 // for each version that an undo created, the version that it restored
}

func (a *actions) runRepl(ctx context.Context, conn *connect.Connection, name, engine string) error {
	r := &repl{io: a.io, conn: conn, engine: engine, ns: conn.Namespace(name), assistant: assist.New(conn.Client, name), undone: map[uint64]uint64{}}
	in, out, ok := a.io.Editable()
	if !ok {
		return r.script(ctx)
	}
	r.interactive = true
	if err := r.greet(ctx); err != nil {
		return err
	}
	return r.prompt(ctx, in, out)
}

// greet prints the name and version of the namespace. It returns an error if the name is
// invalid or no farm answers.
func (r *repl) greet(ctx context.Context) error {
	info, err := r.show(ctx)
	if err != nil {
		return err
	}
	what := "new"
	if info.Version > 0 {
		what = fmt.Sprintf("version %d, %d variables", info.Version, len(info.Variables))
	}
	r.io.Message("namespace %s, %s; :help for help, Ctrl-D to leave", r.ns.Name(), what)
	return nil
}

// prompt reads cells and commands from a terminal and runs them, until the user leaves.
func (r *repl) prompt(ctx context.Context, in, out *os.File) error {
	history, err := lineedit.OpenHistory(historyPath())
	if err != nil {
		r.io.Message("%v", err)
	}
	editor, err := lineedit.NewEditor(in, out, history, func(head string) (int, []string) { return r.complete(ctx, head) })
	if err != nil {
		return err
	}
	defer func() {
		if err := errors.Join(history.Err(), editor.Close()); err != nil {
			r.io.Message("%v", err)
		}
	}()
	for {
		line, err := editor.ReadLine(ctx, r.entry.prompt(r.ns.Name()))
		switch {
		case errors.Is(err, lineedit.ErrInterrupt):
			r.entry = entry{}
			continue
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		for _, text := range r.entry.addTypedLine(line.Text, line.Pasted) {
			switch err := r.handle(ctx, text); {
			case errors.Is(err, errQuit):
				return nil
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case err != nil && !errors.Is(err, cmdline.ErrSilent):
				r.io.Message("%v", err) // the prompt continues after an error
			}
		}
	}
}

// script reads cells and commands and runs them, until the input ends or one of them fails.
func (r *repl) script(ctx context.Context) error {
	if r.io.InTerm {
		r.io.Message("reading cells, separated by empty lines; Ctrl-D ends them")
	}
	lines := scanLines(ctx, r.io.In)
	for more := true; more; {
		var texts []string
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case line, ok := <-lines:
			switch {
			case !ok:
				texts, more = []string{r.entry.take()}, false
			case line.err != nil:
				return fmt.Errorf("read cells: %w", line.err)
			default:
				texts = r.entry.addScriptLine(line.text)
			}
		}
		for _, text := range texts {
			if err := r.handle(ctx, text); errors.Is(err, errQuit) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

type scannedLine struct {
	text string
	err  error
}

// scanLines reads lines until the input ends or ctx is done.
func scanLines(ctx context.Context, in io.Reader) <-chan scannedLine {
	out := make(chan scannedLine)
	go func() {
		defer close(out)
		sc := bufio.NewScanner(in)
		sc.Buffer(nil, assist.MaxSource)
		tell := func(s scannedLine) bool {
			select {
			case out <- s:
				return true
			case <-ctx.Done():
				return false
			}
		}
		for sc.Scan() {
			if !tell(scannedLine{text: sc.Text()}) {
				return
			}
		}
		if err := sc.Err(); err != nil {
			tell(scannedLine{err: err})
		}
	}()
	return out
}

// historyPath returns the path of the file with the history of typed lines, or "" if there
// is none.
func historyPath() string {
	dir := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(dir) {
		home, err := os.UserHomeDir()
		if err != nil {
			return ""
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "farm", "repl_history")
}

// entry is a cell that is being typed, line by line.
type entry struct{ text string }

// prompt returns the text before the next line.
func (e *entry) prompt(ns string) string {
	if e.text == "" {
		return ns + "> "
	}
	return strings.Repeat(".", len([]rune(ns))) + "> "
}

// addTypedLine adds a line from a terminal, and returns the cells and commands that are complete
// now. Pasted lines are complete only after a typed line, so that declarations that need
// each other stay in one cell.
func (e *entry) addTypedLine(line string, pasted bool) []string {
	if texts, ok := e.addCommand(line); ok {
		return texts
	}
	blank := strings.TrimSpace(line) == ""
	e.text += line + "\n"
	want := assist.FindMissing(e.text)
	switch {
	case len(e.text) > assist.MaxSource: // too long, so the check will refuse it
	// The cell goes on: want is what it still lacks, and Text is the end of a string or comment.
	case pasted, want == assist.Text, want != assist.Nothing && !blank:
		return nil
	}
	return []string{e.take()}
}

// addScriptLine is addTypedLine for the lines of a script. An empty line ends a cell,
// unless a bracket or string is open.
func (e *entry) addScriptLine(line string) []string {
	if texts, ok := e.addCommand(line); ok {
		return texts
	}
	blank := strings.TrimSpace(line) == ""
	e.text += line + "\n"
	want := assist.FindMissing(e.text)
	if len(e.text) <= assist.MaxSource && (!blank || want == assist.Bracket || want == assist.Text) {
		return nil
	}
	return []string{e.take()}
}

// addCommand reports whether a line is a command, such as ":vars". If so, it returns the cell that
// was typed so far, followed by the command. A line inside an open bracket or string is no command.
func (e *entry) addCommand(line string) (texts []string, ok bool) {
	if !strings.HasPrefix(strings.TrimSpace(line), ":") || assist.FindMissing(e.text) != assist.Nothing {
		return nil, false
	}
	return []string{e.take(), line}, true
}

// take returns the text of the cell and clears it.
func (e *entry) take() string {
	text := e.text
	e.text = ""
	return text
}
