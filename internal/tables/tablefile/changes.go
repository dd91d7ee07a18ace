package tablefile

import (
	"slices"
	"time"

	"farm/internal/tables/records"
)

// Changes counts the values that a writer could not store as they are, so that Output.WriteTable
// can tell the user. "Printed" values are outputs of a command; see printed.go.
type Changes struct {
	LongNumbers Count    // numbers that became text, because a spreadsheet would change their digits
	TextTimes   Count    // times that stayed text, because a spreadsheet has no such date
	ZonedTimes  Count    // times that were moved from their zone to UTC
	CutTimes    Count    // times that lost the last digits of their second
	Misfits     []string // columns that hold JSON, because a value does not fit their declared type

	LastZeros int                // printed numbers that stayed text, because they would lose their last zero
	Printed   *PrintedType       // nil unless a Parquet file has a column in which a command has printed numbers
	OnlyWhole []string           // columns with lists or maps that have too many parts to get a column for each
	Renamed   []records.Renaming // columns that have another name, because a key or column has theirs
}

// maxCountedColumns limits the names in a Count.
const maxCountedColumns = 20

// Count describes the values that a file has changed in one way.
type Count struct {
	Values  int
	Columns []string // the first ones that have such values
	More    bool     // further columns have some
}

func (c *Count) add(column string) {
	c.Values++
	if slices.Contains(c.Columns, column) {
		return
	}
	if len(c.Columns) < maxCountedColumns {
		c.Columns = append(c.Columns, column)
	} else {
		c.More = true
	}
}

// PrintedType is the type that the outputs of a command have given to their column.
type PrintedType struct {
	Column  string
	Numbers bool   // the column holds numbers, and not text
	Text    string // otherwise, the first output that needs text
}

// countTime counts what a time loses when it is stored in UTC and as a multiple of a unit: its
// zone, or the last digits of its second.
func (c *Changes) countTime(column string, t time.Time, unit time.Duration) {
	if _, offset := t.Zone(); offset != 0 {
		c.ZonedTimes.add(column)
	}
	if time.Duration(t.Nanosecond())%unit != 0 {
		c.CutTimes.add(column)
	}
}
