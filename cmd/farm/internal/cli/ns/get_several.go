package ns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/plainjson"
	"farm/tasks"
)

// runGetSeveral prints several variables: one object for each namespace, or with --json one line
// for each variable. As in a table, a namespace can lack a variable that another one has.
func (a *actions) runGetSeveral(ctx context.Context, conn *connect.Connection, opts *getOptions, keys []string) error {
	distinct := slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(distinct) < len(keys) {
		return usage.Errorf("a variable occurs twice in %s", strings.Join(keys, ", "))
	}
	group, err := a.groupToRead(ctx, conn, opts.selection, opts.stale)
	if err != nil {
		return err
	}
	var printer *severalPrinter
	options := tasks.ScanOptions{Variables: keys, Pages: opts.pages, Repeatable: !tasks.IsSelection(opts.selection)}
	// Scan can call the function again after a change of the leader, so each call begins anew.
	err = group.Scan(ctx, options, func(scan *tasks.Scan) error {
		printer = &severalPrinter{
			valuePrinter: valuePrinter{actions: a, conn: conn, options: opts, scan: scan},
			keys:         keys,
			isFound:      make([]bool, len(keys)),
		}
		return printer.read(ctx)
	})
	if err != nil {
		return fmt.Errorf("get %s in %s: %w", strings.Join(keys, ", "), opts.selection, err)
	}
	if err := printer.flush(); err != nil {
		return err
	}
	return cmdline.ReportedFailures(len(printer.scan.Names()), printer.failed)
}

// severalPrinter prints the lines of get for several variables.
type severalPrinter struct {
	valuePrinter
	keys    []string
	isFound []bool // for each key: some namespace has it
}

// read queues the lines of all namespaces. It fails if a variable is in none of them.
func (p *severalPrinter) read(ctx context.Context) error {
	rows := p.scan.Rows(ctx)
	if p.needsOnlyTypes() {
		rows = p.scan.Types(ctx)
	}
	hasNamespace := false
	for row, err := range rows {
		if err != nil {
			return err
		}
		hasNamespace = hasNamespace || row.Exists
		for _, line := range p.lines(ctx, row) {
			if err := p.add(line); err != nil {
				return err
			}
		}
	}
	if i := slices.Index(p.isFound, false); i >= 0 && hasNamespace {
		return fmt.Errorf("%w: none of the namespaces has a variable %s", tasks.ErrNotFound, p.keys[i])
	}
	return nil
}

func (p *severalPrinter) needsOnlyTypes() bool { return p.options.showType && !p.options.json }

// lines returns the output for a namespace, or one line with its first error.
func (p *severalPrinter) lines(ctx context.Context, row *tasks.Row) []valueLine {
	var lines []valueLine
	var failed []valueLine
	for i, value := range row.Values {
		if row.Exists && errors.Is(value.Err, tasks.ErrNotFound) { // the namespace lacks this variable
			continue
		}
		p.isFound[i] = p.isFound[i] || row.Exists
		variable, err := &tasks.Variable{Type: value.Type}, value.Err
		if !p.needsOnlyTypes() {
			variable, err = row.Variable(ctx, i)
		}
		if err != nil {
			failed = append(failed, p.newLine(ctx, row, nil, err))
		}
		lines = append(lines, valueLine{namespace: row.Namespace, key: p.keys[i], variable: variable})
	}
	switch {
	case len(failed) > 0:
		return failed[:1]
	case p.options.json:
		return lines
	}
	return []valueLine{p.object(row.Namespace, lines)}
}

// object joins the variables of a namespace into one line with a JSON object. The line keeps the
// first of their warnings.
func (p *severalPrinter) object(namespace string, variables []valueLine) valueLine {
	line := valueLine{namespace: namespace, variable: &tasks.Variable{}}
	text := []byte{'{'}
	for i, field := range variables {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(plainjson.AppendText(text, field.key), ':')
		if p.options.showType {
			text = plainjson.AppendText(text, field.variable.Type)
		} else {
			text = append(text, field.variable.JSON...)
		}
		if line.variable.Warning == "" {
			line.key, line.variable.Warning = field.key, field.variable.Warning
		}
	}
	line.text = string(append(text, '}'))
	return line
}
