// Package repl has the prompt that runs cells in a namespace.
//
// runPrompt reads lines from a terminal, and runScript from any other input. A cellBuffer joins the
// lines into cells, and handle runs each cell, or a command of the prompt such as ":vars".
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
	a := &actions{io: streams, farm: farm}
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

	cell   cellBuffer        // the cell that the user is typing
	undone map[uint64]uint64 // for each version that an undo created, the version that it restored
}

func (a *actions) runRepl(ctx context.Context, conn *connect.Connection, name, engine string) error {
	r := &repl{io: a.io, conn: conn, engine: engine, ns: conn.Namespace(name), assistant: assist.New(conn.Client, name), undone: map[uint64]uint64{}}
	in, out, ok := a.io.Editable()
	if !ok {
		return r.runScript(ctx)
	}
	r.interactive = true
	if err := r.greet(ctx); err != nil {
		return err
	}
	return r.runPrompt(ctx, in, out)
}

// greet prints the name and version of the namespace. It returns an error if the name is
// invalid or no farm answers.
func (r *repl) greet(ctx context.Context) error {
	info, err := r.namespaceInfo(ctx)
	if err != nil {
		return err
	}
	state := "new"
	if info.Version > 0 {
		state = fmt.Sprintf("version %d, %d variables", info.Version, len(info.Variables))
	}
	r.io.Message("namespace %s, %s; :help for help, Ctrl-D to leave", r.ns.Name(), state)
	return nil
}

// runPrompt reads cells and commands from a terminal and runs them, until the user leaves.
func (r *repl) runPrompt(ctx context.Context, in, out *os.File) error {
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
		line, err := editor.ReadLine(ctx, r.cell.prompt(r.ns.Name()))
		switch {
		case errors.Is(err, lineedit.ErrInterrupt):
			r.cell = cellBuffer{}
			continue
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		for _, text := range r.cell.addTypedLine(line.Text, line.Pasted) {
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

// runScript reads cells and commands and runs them, until the input ends or one of them fails.
func (r *repl) runScript(ctx context.Context) error {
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
				texts = []string{r.cell.take()} // the end of the input ends the last cell
				more = false
			case line.err != nil:
				return fmt.Errorf("read cells: %w", line.err)
			default:
				texts = r.cell.addScriptLine(line.text)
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
		scanner := bufio.NewScanner(in)
		scanner.Buffer(nil, assist.MaxSource)
		send := func(s scannedLine) bool {
			select {
			case out <- s:
				return true
			case <-ctx.Done():
				return false
			}
		}
		for scanner.Scan() {
			if !send(scannedLine{text: scanner.Text()}) {
				return
			}
		}
		if err := scanner.Err(); err != nil {
			send(scannedLine{err: err})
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

// cellBuffer is a cell that is being typed, line by line.
type cellBuffer struct{ text string }

// prompt returns the text before the next line.
func (b *cellBuffer) prompt(ns string) string {
	if b.text == "" {
		return ns + "> "
	}
	return strings.Repeat(".", len([]rune(ns))) + "> "
}

// addTypedLine adds a line from a terminal, and returns the cells and commands that are complete
// now. Pasted lines are complete only after a typed line, so that declarations that need
// each other stay in one cell.
func (b *cellBuffer) addTypedLine(line string, pasted bool) []string {
	if texts, ok := b.addCommand(line); ok {
		return texts
	}
	blank := strings.TrimSpace(line) == ""
	b.text += line + "\n"
	missing := assist.FindMissing(b.text)
	tooLong := len(b.text) > assist.MaxSource // the check of the cell will refuse it
	inText := missing == assist.Text          // a raw string or comment, which can have empty lines
	incomplete := missing != assist.Nothing && !blank
	if !tooLong && (pasted || inText || incomplete) {
		return nil
	}
	return []string{b.take()}
}

// addScriptLine is addTypedLine for the lines of a script. An empty line ends a cell,
// unless a bracket or string is open.
func (b *cellBuffer) addScriptLine(line string) []string {
	if texts, ok := b.addCommand(line); ok {
		return texts
	}
	blank := strings.TrimSpace(line) == ""
	b.text += line + "\n"
	missing := assist.FindMissing(b.text)
	isOpen := missing == assist.Bracket || missing == assist.Text
	if len(b.text) <= assist.MaxSource && (!blank || isOpen) {
		return nil
	}
	return []string{b.take()}
}

// addCommand reports whether a line is a command, such as ":vars". If so, it returns the cell that
// was typed so far, followed by the command. A line inside an open bracket or string is no command.
func (b *cellBuffer) addCommand(line string) (texts []string, ok bool) {
	if !strings.HasPrefix(strings.TrimSpace(line), ":") || assist.FindMissing(b.text) != assist.Nothing {
		return nil, false
	}
	return []string{b.take(), line}, true
}

// take returns the text of the cell and clears it.
func (b *cellBuffer) take() string {
	text := b.text
	b.text = ""
	return text
}
