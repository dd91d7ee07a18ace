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

// rowFile turns the values of a request into the rows of one file. It takes two passes. The scan
// copies the values into the spool, and finds the types of the columns. eachRow then reads the
// spool, and encodes each row as JSON, from which all formats are written.
type rowFile struct {
	*Request
	content records.Output
	spool   *spool
	columns []*valuejson.Rows // for each variable
	notes   []string
	isNoted []bool // for each variable: a note says that its JSON methods do not run
}

// writeRows writes a table or JSON.
func (r *Request) writeRows(ctx context.Context, out *tablefile.Output, content records.Output) (notes []string, err error) {
	f := &rowFile{Request: r, content: content}
	if f.spool, err = newSpool(); err != nil {
		return nil, err
	}
	defer f.spool.file.Close()
	mayLack := !r.perElement // with Get, a namespace may lack a variable
	if err := r.scan(ctx, mayLack, f.begin, f.add); err != nil {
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

// begin discards what an earlier scan has collected.
func (f *rowFile) begin() error {
	f.columns, f.notes = nil, nil
	f.isNoted = make([]bool, len(f.variables))
	for range f.variables {
		f.columns = append(f.columns, valuejson.NewRows(valuejson.RowOptions{Elements: f.perElement, Column: records.ColumnOfTag}))
	}
	return f.spool.reset()
}

// add keeps the values of a namespace. In a table it also checks that they share their columns with
// the earlier ones.
func (f *rowFile) add(row *tasks.Row) error {
	for i, value := range row.Values {
		if value.Err != nil { // the namespace lacks the variable
			continue
		}
		f.noteMethods(i, value)
		if !f.content.IsTable() {
			continue
		}
		err := f.columns[i].Survey(value.Unit, value.Root, row.Namespace)
		if _, ok := errors.AsType[*codec.MismatchError](err); ok {
			err = fmt.Errorf("%w; a .jsonl file holds values of any types", err)
		}
		if err != nil {
			return errorInVariable(err, f.variables[i], row.Namespace)
		}
	}
	return f.spool.add(row)
}

// noteMethods tells the user if a variable has a type whose JSON differs from its stored form.
func (f *rowFile) noteMethods(variable int, value tasks.StoredValue) {
	if len(value.Methods) == 0 || f.isNoted[variable] {
		return
	}
	hasMethod := func(name, method string) bool { return slices.Contains(value.Methods, name+"."+method) }
	if note := gotypes.ForeignJSON(value.Unit, value.Root, hasMethod); note != "" {
		f.notes = append(f.notes, f.variables[variable]+": "+note)
		f.isNoted[variable] = true
	}
}

// writeTable collects the JSON rows in a records.Table, from which the output writes its format.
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
	stop := context.AfterFunc(ctx, func() { _ = table.Close() }) // interrupts the writer
	defer stop()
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
	separator, end := "[", "[]\n"
	err := f.eachRow(ctx, func(row []byte) error {
		text = append(append(text[:0], separator...), row...)
		_, err := to.Write(text)
		separator, end = ",", "]\n"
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
	return f.spool.each(len(f.variables), func(row *tasks.Row) error {
		if f.perElement {
			return f.writeValue(row, 0, emit)
		}
		// The row of a namespace is an object with its name, and a member for each variable.
		object = appendKey(object[:0], '{', nameColumn)
		object = plainjson.AppendText(object, row.Namespace)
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

// appendKey appends the byte before, the key of a JSON object's member, and a colon.
func appendKey(object []byte, before byte, key string) []byte {
	return append(plainjson.AppendText(append(object, before), key), ':')
}

// writeValue passes the rows or the table cell of a variable to a callback, unless the namespace
// lacks the variable.
func (f *rowFile) writeValue(row *tasks.Row, variable int, each func([]byte) error) error {
	value := row.Values[variable]
	if len(value.Unit) == 0 {
		return nil
	}
	losses, err := f.columns[variable].Write(value.Unit, value.Root, each)
	if e, ok := errors.AsType[*codec.LimitError](err); ok && e.What == "MaxBytes" {
		err = fmt.Errorf("%w: the JSON of a row has more than %d bytes; gather writes a row for each element, and .npy holds a whole array", tasks.ErrLimit, e.Limit)
	}
	if lacking := valuejson.DataLosses(losses); err == nil && len(lacking) > 0 {
		err = fmt.Errorf("%w: the file is not written, because it would lose data: %s", tasks.ErrInvalid, strings.Join(lacking, "; "))
	}
	return errorInVariable(err, f.variables[variable], row.Namespace)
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
