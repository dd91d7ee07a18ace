package ns

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// This file prints the variables of a group for "farm get" and "farm gather". Both use a
// tasks.Scan, which reads all namespaces as they were at one moment. A scan starts again if the
// leader changes, so both commands hold their output back.

// maxBufferedBytes is the amount of output that get and gather keep in memory.
const maxBufferedBytes = 4 << 20

func pagesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "pages", Usage: "go on if the farm cannot keep one moment of the group, for example after a change of its leader; a sum can then be wrong"}
}

// groupToRead returns the view of a selection, after the warning about its messages.
func (a *actions) groupToRead(ctx context.Context, conn *connect.Connection, selection string, stale bool) (*tasks.View, error) {
	group, err := conn.Client.Select(ctx, selection)
	if err != nil {
		return nil, err
	}
	if stale {
		group = group.Stale()
	}
	return group, a.warnOfMessages(ctx, group)
}

// runGet prints one variable of each namespace.
func (a *actions) runGet(ctx context.Context, conn *connect.Connection, opts *getOptions) error {
	group, err := a.groupToRead(ctx, conn, opts.selection, opts.stale)
	if err != nil {
		return err
	}
	var printer *valuePrinter
	// For a single namespace nothing is printed before the end, so the scan can always start again.
	options := tasks.ScanOptions{Variables: []string{opts.key}, Pages: opts.pages, Repeatable: !tasks.IsSelection(opts.selection)}
	// Scan can call the function again after a change of the leader, so each call begins anew.
	err = group.Scan(ctx, options, func(scan *tasks.Scan) error {
		printer = &valuePrinter{actions: a, conn: conn, options: opts, scan: scan}
		if opts.showType && !opts.json {
			return printer.addTypes(ctx)
		}
		return scan.Each(ctx, func(row *tasks.Row) func() error { return printer.prepare(ctx, row) })
	})
	if err != nil {
		return fmt.Errorf("get %s in %s: %w", opts.key, opts.selection, err)
	}
	if err := printer.flush(); err != nil {
		return err
	}
	return cmdline.ReportedFailures(len(printer.scan.Names()), printer.failed)
}

// valuePrinter prints the lines of get.
type valuePrinter struct {
	actions *actions
	conn    *connect.Connection
	options *getOptions
	scan    *tasks.Scan

	pending   []valueLine // not printed yet
	bytes     int         // of all lines so far
	failed    []error
	hasWarned bool
}

// valueLine is the output for one namespace.
type valueLine struct {
	namespace string
	key       string
	variable  *tasks.Variable
	text      string
	err       error
}

// addTypes queues the type of the variable in each namespace, without reading the values.
func (p *valuePrinter) addTypes(ctx context.Context) error {
	for row, err := range p.scan.Types(ctx) {
		if err != nil {
			return err
		}
		value := row.Values[0] // the scan has one variable
		if err := p.add(p.newLine(ctx, row, &tasks.Variable{Type: value.Type}, value.Err)); err != nil {
			return err
		}
	}
	return nil
}

// prepare decodes the value of a row, which Scan.Each does for several rows in parallel. emit
// queues the line.
func (p *valuePrinter) prepare(ctx context.Context, row *tasks.Row) (emit func() error) {
	variable, err := row.Variable(ctx, 0)
	line := p.newLine(ctx, row, variable, err)
	return func() error { return p.add(line) }
}

// newLine returns the line for the variable of a row, or for the error of reading it.
func (p *valuePrinter) newLine(ctx context.Context, row *tasks.Row, variable *tasks.Variable, err error) valueLine {
	opts := p.options
	line := valueLine{namespace: row.Namespace, key: p.options.key, variable: variable}
	isRead := variable != nil && row.Values[0].Err == nil
	switch {
	case isRead && opts.showType:
		line.text = variable.Type
	case isRead && variable.Shown != "" && p.actions.io.OutTerm && !opts.json: // also if the value has no JSON
		line.text = variable.Shown
	case err != nil && row.Exists:
		line.err = err
	case err != nil:
		line.err = explainNotFound(ctx, p.conn.Namespace(row.Namespace), err)
	default:
		line.text = string(variable.JSON)
	}
	return line
}

// add queues a line. While the output is small, it stays in memory, so that the scan can start
// again after a change of the leader. Beyond maxBufferedBytes, add prints the lines and forbids
// such a restart.
func (p *valuePrinter) add(line valueLine) error {
	const lineBytes = 200 // of memory, besides the text
	p.pending = append(p.pending, line)
	p.bytes += lineBytes + len(line.text)
	if line.variable != nil {
		p.bytes += len(line.variable.JSON)
	}
	if p.bytes <= maxBufferedBytes || len(p.scan.Names()) == 1 {
		return nil
	}
	p.scan.NoRestart()
	return p.flush()
}

func (p *valuePrinter) flush() error {
	for _, line := range p.pending {
		if err := p.print(line); err != nil {
			return err
		}
	}
	p.pending = nil
	return nil
}

func (p *valuePrinter) print(line valueLine) error {
	opts, streams := p.options, p.actions.io
	variable := line.variable
	if line.err != nil {
		p.failed = append(p.failed, line.err)
		if len(p.scan.Names()) > 1 { // a single error becomes that of the command
			streams.Message("%v", line.err)
		}
		return nil
	}
	if variable.Warning != "" && !opts.showType && !p.hasWarned {
		p.hasWarned = true
		streams.Message("warning: %s in %s: %s", line.key, line.namespace, variable.Warning)
	}
	switch {
	case opts.json:
		return streams.PrintJSON(view.VariableJSON{Namespace: line.namespace, Key: line.key, Value: variable.JSON, Type: variable.Type, Version: variable.Version, Index: variable.Index, Warning: variable.Warning})
	case tasks.IsSelection(opts.selection):
		streams.PrintValue(line.namespace+": ", line.text)
	default:
		streams.PrintValue("", line.text)
	}
	return nil
}

// runGather prints the elements of a variable of all namespaces as one list.
func (a *actions) runGather(ctx context.Context, conn *connect.Connection, opts *gatherOptions) error {
	group, err := a.groupToRead(ctx, conn, opts.selection, opts.stale)
	if err != nil {
		return err
	}
	var list gatheredList
	defer list.discard()
	var warning string
	options := tasks.ScanOptions{Variables: []string{opts.key}, Pages: opts.pages, Repeatable: true}
	err = group.Scan(ctx, options, func(scan *tasks.Scan) (err error) {
		list.discard() // the scan may have started again
		list = gatheredList{options: opts, namespaces: scan.Names()}
		warning, err = scan.GatherJSON(ctx, list.add)
		return err
	})
	if warning != "" {
		a.io.Message("warning: %s", warning)
	}
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		// Explain only the first failures, because each explanation costs a request.
		for _, f := range failed.Failed[:min(len(failed.Failed), tasks.MaxView)] {
			f.Err = explainNotFound(ctx, conn.Namespace(f.Namespace), f.Err)
		}
		return cmdline.ReportViewError(a.io, err)
	}
	switch {
	case err != nil:
		return fmt.Errorf("get %s in %s: %w", opts.key, opts.selection, err)
	case opts.json:
		return a.io.PrintJSON(view.GatherJSON{Key: opts.key, Elements: list.length, Namespaces: list.namespaces, Values: list.values})
	}
	return list.print(a.io.Out)
}

// gatheredList keeps the output of gather, which prints the whole list or nothing. A long list
// waits in a temporary file.
type gatheredList struct {
	options    *gatherOptions
	namespaces []string

	length int
	values []json.RawMessage // only for --json
	file   *os.File          // the beginning of the text, or nil
	text   []byte            // the rest, without the brackets
}

func (l *gatheredList) add(elements []json.RawMessage) error {
	if l.options.json {
		l.values = append(l.values, elements...)
		l.length += len(elements)
		return nil
	}
	for _, element := range elements {
		switch {
		case l.options.lines:
			l.text = append(append(l.text, element...), '\n')
		case l.length > 0:
			l.text = append(append(l.text, ','), element...)
		default:
			l.text = append(l.text, element...)
		}
		l.length++
		if len(l.text) <= maxBufferedBytes {
			continue
		}
		if err := l.spill(); err != nil {
			return fmt.Errorf("keep the list in a temporary file: %w; TMPDIR chooses its folder", err)
		}
	}
	return nil
}

// spill moves the text from memory to the temporary file.
func (l *gatheredList) spill() (err error) {
	if l.file == nil {
		if l.file, err = os.CreateTemp("", "farm-gather-"); err != nil {
			return err
		}
		// Remove it at once, so that not even a kill leaves it behind. On a system that cannot
		// remove an open file, discard tries again.
		_ = os.Remove(l.file.Name())
	}
	_, err = l.file.Write(l.text)
	l.text = l.text[:0]
	return err
}

func (l *gatheredList) discard() {
	if l.file != nil {
		_ = l.file.Close() // its content is not needed
		_ = os.Remove(l.file.Name())
	}
}

func (l *gatheredList) print(out io.Writer) error {
	var list io.Reader = bytes.NewReader(l.text)
	if l.file != nil {
		list = io.MultiReader(io.NewSectionReader(l.file, 0, math.MaxInt64), list)
	}
	if !l.options.lines {
		list = io.MultiReader(strings.NewReader("["), list, strings.NewReader("]\n"))
	}
	_, err := io.Copy(out, list)
	return err
}
