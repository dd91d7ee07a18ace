package records

// RowMarks are what a workbook says about a row besides its values.
type RowMarks struct {
	IsTotal  bool // a formula in the row combines the cells above it
	IsHidden bool // a filter or the user has hidden the row
	IsStale  bool // the row has a formula, and the workbook says that it needs a new calculation
}

// MarkingSource is a Source whose rows can have marks.
type MarkingSource interface {
	Source
	// Marks returns the marks of the latest row.
	Marks() RowMarks
}
