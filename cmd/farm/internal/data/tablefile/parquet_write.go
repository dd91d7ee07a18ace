package tablefile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"farm/cmd/farm/internal/data/records"
)

const (
	// rowGroupBytes is the amount of data after which the writer ends a row group, which it holds in memory.
	rowGroupBytes = 32 << 20
	// maxChunks is the largest product of columns and row groups. It keeps the footer below MaxFooterBytes.
	maxChunks = 100_000
)

const (
	// creator is the name of the program in the metadata of a Parquet file.
	creator = "farm"
	// planKey is the key of the plan there.
	planKey = "farm.records"
)

// plan says how the rows of a Parquet file become records again. It is part of the file format.
type plan struct {
	Shape   records.Shape `json:"shape"`             // of a row
	Nulls   bool          `json:"nulls,omitempty"`   // a row without values is the record null
	Omitted []string      `json:"omitted,omitempty"` // columns in which null means that the record lacks the key
	// Whole is the name of a further, last column. It has the records for which the rules above are wrong.
	Whole string `json:"whole,omitempty"`
}

// columnKind is a set of types of a column.
type columnKind uint8

// The types, in the order of preference. A column that fits none of them holds JSON.
const (
	textColumn columnKind = 1 << iota
	boolColumn
	intColumn
	uintColumn
	floatColumn
	anyColumn = floatColumn<<1 - 1
)

// kindsOf returns the types that hold a value exactly.
func kindsOf(c records.Cell) (kinds columnKind) {
	switch {
	case c.Kind == records.TextCell && isNotFinite(c.Text):
		return textColumn | floatColumn
	case c.Kind == records.TextCell:
		return textColumn
	case c.Kind == records.BoolCell:
		return boolColumn
	case c.Kind != records.NumberCell:
		return 0
	}
	if _, err := strconv.ParseInt(c.Text, 10, 64); err == nil && c.Text != "-0" {
		kinds |= intColumn
	}
	if _, err := strconv.ParseUint(c.Text, 10, 64); err == nil {
		kinds |= uintColumn
	}
	if _, exact := exactFloat(c.Text); exact {
		kinds |= floatColumn
	}
	return kinds
}

// columnPlan is what the writer knows about a column after it has seen all rows.
type columnPlan struct {
	kinds   columnKind // types that hold all values
	hasNull bool       // a record has null in this column
	lacking bool       // a record lacks this column
}

// kind returns the preferred type of the column, or 0 for JSON.
func (c columnPlan) kind() columnKind { return c.kinds & -c.kinds }

func (c columnPlan) node() parquet.Node {
	switch c.kind() {
	case textColumn:
		return parquet.String()
	case boolColumn:
		return parquet.Leaf(parquet.BooleanType)
	case intColumn:
		return parquet.Int(64)
	case uintColumn:
		return parquet.Uint(64)
	case floatColumn:
		return parquet.Leaf(parquet.DoubleType)
	default:
		return parquet.JSON()
	}
}

// value converts a value that is not null. Its syntax was checked by kindsOf.
func (c columnPlan) value(raw json.RawMessage) parquet.Value {
	switch c.kind() {
	case textColumn:
		return parquet.ByteArrayValue([]byte(records.CellOf(raw).Text))
	case boolColumn:
		return parquet.BooleanValue(raw[0] == 't')
	case intColumn:
		n, _ := strconv.ParseInt(string(raw), 10, 64)
		return parquet.Int64Value(n)
	case uintColumn:
		n, _ := strconv.ParseUint(string(raw), 10, 64)
		return parquet.Int64Value(int64(n))
	case floatColumn:
		f, _ := strconv.ParseFloat(records.CellOf(raw).Text, 64)
		return parquet.DoubleValue(f)
	default:
		return parquet.ByteArrayValue(raw)
	}
}

func hasValue(raw json.RawMessage) bool { return raw != nil && raw[0] != 'n' }

// parquetPlan is the plan of a file and of its columns.
type parquetPlan struct {
	plan
	columns []columnPlan
}

// makePlan chooses the types of the columns and the plan from all rows of a table.
func makePlan(t *records.Table) (*parquetPlan, error) {
	names := t.Columns()
	p := &parquetPlan{columns: slices.Repeat([]columnPlan{{kinds: anyColumn}}, len(names))}
	var begun, mixed, blank bool
	err := t.Each(func(r records.TableRow) error {
		if r.Shape == records.NullShape {
			p.Nulls = true
			return nil
		}
		if !begun {
			begun, p.Shape = true, r.Shape
		}
		mixed = mixed || r.Shape != p.Shape
		blank = blank || !slices.ContainsFunc(r.Values, hasValue)
		for i, raw := range r.Values {
			switch c := &p.columns[i]; {
			case raw == nil:
				c.lacking = true
			case hasValue(raw):
				c.kinds &= kindsOf(records.CellOf(raw))
			default:
				c.hasNull = true
			}
		}
		return nil
	})
	irregular := mixed || blank && p.Nulls
	for i, c := range p.columns {
		if c.lacking {
			p.Omitted = append(p.Omitted, names[i])
			irregular = irregular || c.hasNull
		}
	}
	if irregular {
		for p.Whole = "farm_record"; slices.Contains(names, p.Whole); {
			p.Whole += "_"
		}
	}
	return p, err
}

// fits reports whether the rules of the plan give the record of a row back.
func (p *parquetPlan) fits(r records.TableRow) bool {
	if r.Shape == records.NullShape {
		return true
	}
	for i, raw := range r.Values {
		if raw != nil && !hasValue(raw) && p.columns[i].lacking {
			return false
		}
	}
	return r.Shape == p.Shape && (!p.Nulls || slices.ContainsFunc(r.Values, hasValue))
}

// orderedGroup is a group of columns in a given order. A parquet.Group sorts them by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g *orderedGroup) Fields() []parquet.Field { return g.fields }

func (g *orderedGroup) add(name string, node parquet.Node) {
	g.Group[name] = parquet.Optional(node)
	g.fields = append(g.fields, parquet.Group{name: g.Group[name]}.Fields()...)
}

// WriteParquet writes a table as a Parquet file. Each column gets a type that holds all its values
// exactly. A column with lists, objects or values of several types holds JSON.
func WriteParquet(to io.Writer, t *records.Table) error {
	p, err := makePlan(t)
	if err != nil {
		return err
	}
	root := &orderedGroup{Group: parquet.Group{}}
	for i, name := range t.Columns() {
		root.add(name, p.columns[i].node())
	}
	if p.Whole != "" {
		root.add(p.Whole, parquet.JSON())
	}
	note, err := json.Marshal(p.plan)
	if err != nil {
		return err
	}
	width := len(root.fields)
	options := []parquet.WriterOption{parquet.NewSchema("results", root), parquet.KeyValueMetadata(planKey, string(note)),
		parquet.CreatedBy(creator, "1.0.0", "parquet-go"), parquet.Compression(&parquet.Snappy),
		parquet.DefaultEncoding(&parquet.Plain), parquet.DataPageVersion(1), parquet.DataPageStatistics(false), // for old readers
		parquet.PageBufferSize(min(parquet.DefaultPageBufferSize, rowGroupBytes/16/width))}
	for i, f := range root.fields {
		// The smallest and the largest text would be in the footer in full length.
		if i == len(p.columns) || cmp.Or(p.columns[i].kind(), textColumn) == textColumn {
			options = append(options, parquet.SkipPageBounds(f.Name()))
		}
	}
	w := parquet.NewWriter(to, options...)
	row, size, groups := make(parquet.Row, width), 0, 1
	err = t.Each(func(r records.TableRow) error {
		if size >= rowGroupBytes {
			size, groups = 0, groups+1
			if groups*width > maxChunks {
				return fmt.Errorf("%w: a Parquet file of %d columns holds about %d MiB of results; .csv and .jsonl have no such limit", records.ErrLimit, width, maxChunks/width*rowGroupBytes>>20)
			}
			if err := w.Flush(); err != nil {
				return err
			}
		}
		size += len(r.Record) + width
		p.fill(row, r)
		_, err := w.WriteRows([]parquet.Row{row})
		return err
	})
	if err != nil {
		return err
	}
	return w.Close()
}

// fill sets the values of a row.
func (p *parquetPlan) fill(row parquet.Row, r records.TableRow) {
	for i := range row {
		switch {
		case i < len(r.Values) && hasValue(r.Values[i]):
			row[i] = p.columns[i].value(r.Values[i]).Level(0, 1, i)
		case i == len(r.Values) && !p.fits(r):
			row[i] = parquet.ByteArrayValue(r.Record).Level(0, 1, i)
		default:
			row[i] = parquet.NullValue().Level(0, 0, i)
		}
	}
}
