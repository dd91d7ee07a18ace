package argv

import "slices"

// Columns returns the columns of a table on which the command lines depend. It returns all columns
// if the line takes the whole row. It also does so if the line names a column that the table lacks,
// so that the error of Expand can list the existing columns.
func (t *Template) Columns(all []string) []string {
	if !t.NeedsColumns() {
		return all
	}
	row, used := input{columns: all}, map[string]bool{}
	for _, p := range slices.Concat(t.args...) {
		if p.form == literal || p.form == sequence {
			continue
		}
		// Braces without a column are an error, unless they are doubtful and resemble no column.
		// Doubtful braces can be the syntax of another program, as in {print $1}.
		indexes := row.find(p)
		if len(indexes) == 0 && (p.form != doubtful || row.spellingAdvice(p) != "") {
			return all
		}
		for _, i := range indexes {
			used[all[i]] = true
		}
	}
	// Keep the column for ${name} too, so that CheckSpelling can suggest {name}.
	variables := t.Variables()
	return slices.DeleteFunc(slices.Clone(all), func(column string) bool {
		onlyColumn := input{columns: []string{column}}
		return !used[column] && !slices.ContainsFunc(variables, onlyColumn.hasColumnForVariable)
	})
}
