package value

import "farm/internal/value/internal/valuejson"

// Tables of the values of many namespaces.
type (
	// Rows turns values into the rows or cells of one table.
	Rows = valuejson.Rows
	// RowOptions are the options of NewRows.
	RowOptions = valuejson.RowOptions
	// Column is the common type of the values that share a place in a table.
	Column = valuejson.Column
)

// The kinds of columns that have a type.
const (
	BoolColumn     = valuejson.BoolColumn
	NumberColumn   = valuejson.NumberColumn
	DurationColumn = valuejson.DurationColumn
	TimeColumn     = valuejson.TimeColumn
	TextColumn     = valuejson.TextColumn
	BytesColumn    = valuejson.BytesColumn
	ListColumn     = valuejson.ListColumn
	MapColumn      = valuejson.MapColumn
	StructColumn   = valuejson.StructColumn
)

// NewRows returns Rows without values.
func NewRows(opt RowOptions) *Rows { return valuejson.NewRows(opt) }

// DataLosses returns a note for each kind of data that a file lacks.
func DataLosses(losses []Loss) []string { return valuejson.DataLosses(losses) }

// OtherForms returns a note for each kind of data that a file has in another form than people see.
func OtherForms(losses []Loss) []string { return valuejson.OtherForms(losses) }

// PlacesOf returns the places of the losses of a kind.
func PlacesOf(losses []Loss, kind LossKind) []string { return valuejson.PlacesOf(losses, kind) }
