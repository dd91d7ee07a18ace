package argv

import "slices"

// Columns returns those columns of a table on which the command lines depend. It returns all of them if the line
// takes the whole row, or if it names a column that the table lacks, because the error then lists them.
func (t *Template) Columns(all []string) []string {
	if !t.NeedsColumns() {
		return all
	}
	row, used := input{columns: all}, map[string]bool{}
	for _, p := range slices.Concat(t.args...) {
		if p.form == literal {
			continue
		}
		name, _ := row.resolve(p.inner())
		switch i := row.column(name); {
		case i >= 0:
			used[all[i]] = true
		case p.form != sequence && p.form != doubtful:
			return all
		case slices.ContainsFunc(all, func(column string) bool { return formOf(column) == doubtful && isTypo(name, column) }):
			return all
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(column string) bool { return !used[column] })
}
