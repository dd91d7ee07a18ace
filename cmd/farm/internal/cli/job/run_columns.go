package job

import (
	"encoding/json"
	"hash/maphash"
	"slices"

	"farm/internal/command/argv"
)

// A new column or a corrected note in a table must not make --reuse run all rows again. So only the
// columns that the command names count, provided that they tell all rows apart. Otherwise the other
// columns may number the repetitions of an experiment.

// maxComparedRows is the number of rows up to which columnsInUse looks for equal ones.
const maxComparedRows = 1 << 20

// columnsInUse finds the columns of a table that --reuse compares.
type columnsInUse struct {
	command  commandWithAttachments
	names    []string
	seed     maphash.Seed
	rows     map[uint64]bool // hashes of the rows so far, with only these columns
	needsAll bool
}

// newColumnsInUse returns nil if the command depends on whole inputs.
func newColumnsInUse(command commandWithAttachments) *columnsInUse {
	if command.template.TakesWholeInput() || command.attached.anyPath((*argv.Path).TakesWholeInput) {
		return nil
	}
	return &columnsInUse{command: command, seed: maphash.MakeSeed(), rows: map[uint64]bool{}}
}

// add examines the next row. c can be nil.
func (c *columnsInUse) add(row json.RawMessage) {
	if c == nil || c.needsAll || argv.IsFailing(row) {
		return
	}
	columns, isObject, _ := argv.ColumnsOf(row) // the job reports an invalid input
	for _, column := range columns {
		if !slices.Contains(c.names, column.Name) && c.command.Mentions(column.Name) {
			c.names = append(c.names, column.Name)
		}
	}
	hash := maphash.Bytes(c.seed, argv.Select(row, c.names))
	c.needsAll = !isObject || c.rows[hash] || len(c.rows) == maxComparedRows
	c.rows[hash] = true
}

// compared returns the columns, or nil for all. c can be nil.
func (c *columnsInUse) compared() []string {
	if c == nil || c.needsAll {
		return nil
	}
	return c.names
}
