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

// heldOutputBytes is the output that get and gather keep in memory, so that they can start again if
// the leader changes.
const heldOutputBytes = 4 << 20

func pagesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "pages", Usage: "go on if the farm cannot keep one moment of the group, for example after a change of its leader; a sum can then be wrong"}
}

// groupToRead returns the view of a selection, after the warning about its messages.
func (a *actions) groupToRead(ctx context.Context, conn *connect.Connection, selection string, stale bool) (*tasks.View, error) {
	v, err := conn.Client.Select(ctx, selection)
	if err != nil {
		return nil, err
	}
	if stale {
		v = v.Stale()
	}
	return v, a.warnOfMessages(ctx, v)
}

func (a *actions) runGet(ctx context.Context, conn *connect.Connection, o *getOptions) error {
	group, err := a.groupToRead(ctx, conn, o.selection, o.stale)
	if err != nil {
		return err
	}
	var p *valuePrinter
	options := tasks.ScanOptions{Variables: []string{o.key}, Pages: o.pages, Repeatable: !tasks.IsSelection(o.selection)}
	// Scan can call the function again after a change of the leader, so each call begins anew.
	err = group.Scan(ctx, options, func(s *tasks.Scan) error {
		p = &valuePrinter{a: a, conn: conn, options: o, scan: s}
		if !o.showType || o.json {
			return s.Each(ctx, func(row *tasks.Row) func() error { return p.prepare(ctx, row) })
		}
		for row, err := range s.Types(ctx) {
			if err == nil {
				err = p.add(p.line(ctx, row, &tasks.Variable{Type: row.Values[0].Type}, row.Values[0].Err))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("get %s in %s: %w", o.key, o.selection, err)
	}
	if err := p.flush(); err != nil {
		return err
	}
	return cmdline.ReportedFailures(len(p.scan.Names()), p.failed)
}

// valuePrinter prints the lines of get.
type valuePrinter struct {
	a       *actions
	conn    *connect.Connection
	options *getOptions
	scan    *tasks.Scan

	held      []valueLine // not printed yet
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

func (p *valuePrinter) prepare(ctx context.Context, row *tasks.Row) (emit func() error) {
	v, err := row.Variable(ctx, 0)
	line := p.line(ctx, row, v, err)
	return func() error { return p.add(line) }
}

func (p *valuePrinter) line(ctx context.Context, row *tasks.Row, v *tasks.Variable, err error) valueLine {
	o, line := p.options, valueLine{namespace: row.Namespace, key: p.options.key, variable: v}
	isRead := v != nil && row.Values[0].Err == nil
	switch {
	case isRead && o.showType:
		line.text = v.Type
	case isRead && v.Shown != "" && p.a.io.OutTerm && !o.json: // also if the value has no JSON
		line.text = v.Shown
	case err != nil && row.Exists:
		line.err = err
	case err != nil:
		line.err = missingNamespace(ctx, p.conn.Namespace(row.Namespace), err)
	default:
		line.text = string(v.JSON)
	}
	return line
}

// add queues a line. While the output is small, it stays in memory, so that the scan can start
// again after a change of the leader. Beyond heldOutputBytes, add prints the lines and forbids such
// a restart.
func (p *valuePrinter) add(line valueLine) error {
	const lineBytes = 200 // of memory, besides the text
	p.held = append(p.held, line)
	p.bytes += lineBytes + len(line.text)
	if line.variable != nil {
		p.bytes += len(line.variable.JSON)
	}
	if p.bytes <= heldOutputBytes || len(p.scan.Names()) == 1 {
		return nil
	}
	p.scan.NoRestart()
	return p.flush()
}

func (p *valuePrinter) flush() error {
	for _, line := range p.held {
		if err := p.print(line); err != nil {
			return err
		}
	}
	p.held = nil
	return nil
}

func (p *valuePrinter) print(line valueLine) error {
	o, v, streams := p.options, line.variable, p.a.io
	if line.err != nil {
		p.failed = append(p.failed, line.err)
		if len(p.scan.Names()) > 1 {
			streams.Message("%v", line.err)
		}
		return nil
	}
	if v.Warning != "" && !o.showType && !p.hasWarned {
		p.hasWarned = true
		streams.Message("warning: %s in %s: %s", line.key, line.namespace, v.Warning)
	}
	switch {
	case o.json:
		return streams.PrintJSON(view.VariableJSON{Namespace: line.namespace, Key: line.key, Value: v.JSON, Type: v.Type, Version: v.Version, Index: v.Index, Warning: v.Warning})
	case tasks.IsSelection(o.selection):
		streams.PrintValue(line.namespace+": ", line.text)
	default:
		streams.PrintValue("", line.text)
	}
	return nil
}

func (a *actions) runGather(ctx context.Context, conn *connect.Connection, o *gatherOptions) error {
	group, err := a.groupToRead(ctx, conn, o.selection, o.stale)
	if err != nil {
		return err
	}
	var list gatheredList
	defer list.discard()
	var warning string
	options := tasks.ScanOptions{Variables: []string{o.key}, Pages: o.pages, Repeatable: true}
	err = group.Scan(ctx, options, func(s *tasks.Scan) (err error) {
		list.discard()
		list = gatheredList{options: o, namespaces: s.Names()}
		warning, err = s.GatherJSON(ctx, list.add)
		return err
	})
	if warning != "" {
		a.io.Message("warning: %s", warning)
	}
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		// Limited, because each failure costs a request.
		for _, f := range failed.Failed[:min(len(failed.Failed), tasks.MaxView)] {
			f.Err = missingNamespace(ctx, conn.Namespace(f.Namespace), f.Err)
		}
		return cmdline.ReportViewError(a.io, err)
	}
	switch {
	case err != nil:
		return fmt.Errorf("get %s in %s: %w", o.key, o.selection, err)
	case o.json:
		return a.io.PrintJSON(view.GatherJSON{Key: o.key, Elements: list.length, Namespaces: list.namespaces, Values: list.values})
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
		l.values, l.length = append(l.values, elements...), l.length+len(elements)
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
		if len(l.text) <= heldOutputBytes {
			continue
		}
		if err := l.spill(); err != nil {
			return fmt.Errorf("keep the list in a temporary file: %w; TMPDIR chooses its folder", err)
		}
	}
	return nil
}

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
