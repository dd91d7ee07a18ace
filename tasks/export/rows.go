package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"farm/internal/base/text/plainjson"
	"farm/internal/tables/records"
	"farm/internal/tables/tablefile"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
	"farm/tasks"
)

// rowFile turns the values of a request into the rows of one file.
type rowFile struct {
	*Request
	content records.Output
	stored  *spool
	columns []*valuejson.Rows // for each variable
	notes   []string
	isNoted []bool // for each variable: a note says that its JSON methods do not run
}

// writeRows writes a table or JSON.
func (r *Request) writeRows(ctx context.Context, out *tablefile.Output, content records.Output) (notes []string, err error) {
	f := &rowFile{Request: r, content: content}
	if f.stored, err = newSpool(); err != nil {
		return nil, err
	}
	defer f.stored.file.Close()
	// With Get, a namespace may lack a variable.
	if err := r.scan(ctx, !r.elements, f.begin, f.add); err != nil {
		return nil, err
	}
	switch {
	case content.IsTable():
		err = f.writeTable(ctx, out)
	case content.Format == records.JSON:
		err = f.writeList(ctx, out)
	default:
		err = f.writeLines(ctx, out)
	}
	return f.notes, err
}

func (f *rowFile) begin() error {
	f.columns, f.notes, f.isNoted = nil, nil, make([]bool, len(f.variables))
	for range f.variables {
		f.columns = append(f.columns, valuejson.NewRows(valuejson.RowOptions{Elements: f.elements, Column: records.ColumnOfTag}))
	}
	return f.stored.reset()
}

// add keeps the values of a namespace. In a table it also checks that they share their columns with
// the earlier ones.
func (f *rowFile) add(row *tasks.Row) error {
	for i, x := range row.Values {
		if x.Err != nil {
			continue
		}
		f.noteMethods(i, x)
		if !f.content.IsTable() {
			continue
		}
		err := f.columns[i].Survey(x.Unit, x.Root, row.Namespace)
		if _, ok := errors.AsType[*codec.MismatchError](err); ok {
			err = fmt.Errorf("%w; a .jsonl file holds values of any types", err)
		}
		if err != nil {
			return inVariable(err, f.variables[i], row.Namespace)
		}
	}
	return f.stored.add(row)
}

// noteMethods tells the user if a variable has a type whose JSON differs from its stored form.
func (f *rowFile) noteMethods(variable int, x tasks.StoredValue) {
	if len(x.Methods) == 0 || f.isNoted[variable] {
		return
	}
	hasMethod := func(name, method string) bool { return slices.Contains(x.Methods, name+"."+method) }
	if note := gotypes.ForeignJSON(x.Unit, x.Root, hasMethod); note != "" {
		f.notes, f.isNoted[variable] = append(f.notes, f.variables[variable]+": "+note), true
	}
}

func (f *rowFile) writeTable(ctx context.Context, out *tablefile.Output) error {
	table, err := records.NewTable()
	if err != nil {
		return err
	}
	defer table.Close()
	if err := table.Declare(f.rowSchema(), f.content.Format); err != nil {
		return err
	}
	if err := f.writeLines(ctx, table); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { table.Close() })() // interrupts the writer
	notes, err := out.WriteTable(table, f.RawCSV)
	f.notes = append(f.notes, notes...)
	return cmp.Or(ctx.Err(), err)
}

// writeLines writes each row and its line end in one call.
func (f *rowFile) writeLines(ctx context.Context, to io.Writer) error {
	var line []byte
	return f.eachRow(ctx, func(row []byte) error {
		line = append(append(line[:0], row...), '\n')
		_, err := to.Write(line)
		return err
	})
}

// writeList writes the rows as one JSON array.
func (f *rowFile) writeList(ctx context.Context, to io.Writer) error {
	var text []byte
	// The first row gets "[" before it. Without a row, end writes the whole empty list.
	before, end := "[", "[]\n"
	err := f.eachRow(ctx, func(row []byte) error {
		text = append(append(text[:0], before...), row...)
		_, err := to.Write(text)
		before, end = ",", "]\n"
		return err
	})
	if err == nil {
		_, err = io.WriteString(to, end)
	}
	return err
}

// eachRow calls use with the JSON of each row, which is valid until use returns.
func (f *rowFile) eachRow(ctx context.Context, use func(row []byte) error) error {
	var size int64
	emit := func(row []byte) error {
		size += int64(len(row))
		if err := cmp.Or(ctx.Err(), f.checkSize(size)); err != nil {
			return err
		}
		return use(row)
	}
	var object []byte
	nameColumn := f.nameColumn()
	return f.stored.each(len(f.variables), func(row *tasks.Row) error {
		if f.elements {
			return f.writeValue(row, 0, emit)
		}
		object = plainjson.AppendText(appendKey(object[:0], '{', nameColumn), row.Namespace)
		for i, variable := range f.variables {
			err := f.writeValue(row, i, func(cell []byte) error {
				object = append(appendKey(object, ',', variable), cell...)
				return nil
			})
			if err != nil {
				return err
			}
		}
		object = append(object, '}')
		return emit(object)
	})
}

func appendKey(object []byte, before byte, key string) []byte {
	return append(plainjson.AppendText(append(object, before), key), ':')
}

// writeValue passes the rows or the table cell of a variable to a callback, unless the namespace
// lacks the variable.
func (f *rowFile) writeValue(row *tasks.Row, variable int, each func([]byte) error) error {
	x := row.Values[variable]
	if len(x.Unit) == 0 {
		return nil
	}
	losses, err := f.columns[variable].Write(x.Unit, x.Root, each)
	if e, ok := errors.AsType[*codec.LimitError](err); ok && e.What == "MaxBytes" {
		err = fmt.Errorf("%w: the JSON of a row has more than %d bytes; gather writes a row for each element, and .npy holds a whole array", tasks.ErrLimit, e.Limit)
	}
	if lacking := valuejson.DataLosses(losses); err == nil && len(lacking) > 0 {
		err = fmt.Errorf("%w: the file is not written, because it would lose data: %s", tasks.ErrInvalid, strings.Join(lacking, "; "))
	}
	return inVariable(err, f.variables[variable], row.Namespace)
}

// nameColumn returns the name of the column with the namespaces. It differs from each variable also
// for DuckDB, which ignores the case.
func (f *rowFile) nameColumn() string {
	name := "namespace"
	for slices.ContainsFunc(f.variables, func(variable string) bool { return strings.EqualFold(variable, name) }) {
		name += "_"
	}
	return name
}
