package dashboard

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"farm/tasks"
)

const (
	// MaxValueBytes is the greatest size of a value that pages read, as JSON, in bytes.
	MaxValueBytes = 16 << 20

	maxElements      = 1_000_000 // elements of a list with a table or chart; each needs far more memory than its JSON
	maxColumns       = 16        // columns of a table of values
	maxMatrixColumns = 100       // columns on the page of a matrix
	maxCharts        = 4         // charts for the columns of a table
	previewRows      = 5         // rows of the preview of a list
)

// display is a value in the forms that suit it.
type display struct {
	Text    string
	Picture string // address of an image
	Charts  []*chart
	Grid    *grid
	Note    string // describes the parts that are not shown
}

// grid is a table of values.
type grid struct {
	Columns []string
	Rows    []gridRow
	Narrow  bool // some fields have no column
}

type gridRow struct {
	Position int
	Task     string      // ID of the task that computed the row, if any
	State    tasks.State // state of the row in that task
	Cells    []string
}

// preview returns the short form of a value. picture is the address at which it is an image.
func preview(value json.RawMessage, goType, picture string, textLimit int) display {
	if isPicture(value, goType) {
		return display{Picture: picture}
	}
	list := elementsOf(value)
	first := list[:min(len(list), previewRows)]
	table := matrixGrid(0, first, maxColumns)
	if len(list) > 0 && list[0][0] == '{' {
		table = newGrid(0, first)
	}
	if table != nil {
		d := display{Grid: table}
		if len(list) > previewRows {
			d.Note = "The first " + count(previewRows) + " of " + plural(len(list), "row") + "."
		}
		return d
	}
	if c := newChart("value", 0, numbersOf(list)); c != nil {
		return display{Charts: []*chart{c}, Text: listText(list)}
	}
	return display{Text: jsonText(value, textLimit)}
}

// listText returns the first elements of a list.
func listText(list []json.RawMessage) string {
	var texts []string
	for _, element := range list[:min(len(list), 2*previewRows)] {
		texts = append(texts, clip(string(element), maxLine))
	}
	if rest := len(list) - len(texts); rest > 0 {
		texts = append(texts, "… "+count(rest)+" more")
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// jsonText returns at most limit bytes of a value, with indentation if it is long and fits.
func jsonText(value json.RawMessage, limit int) string {
	const maxBrackets = 1000 // indentation grows with the square of the depth
	var indented bytes.Buffer
	if len(value) > maxLine/2 && len(value) <= limit && bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) <= maxBrackets &&
		json.Indent(&indented, value, "", "  ") == nil && indented.Len() <= limit {
		return indented.String()
	}
	return clip(string(value[:min(len(value), limit+1)]), limit)
}

// elementsOf returns the elements of a list, or nil for another value or more than maxElements.
func elementsOf(value json.RawMessage) (list []json.RawMessage) {
	if !bytes.HasPrefix(value, []byte("[")) || tooLong(value) || json.Unmarshal(value, &list) != nil {
		return nil
	}
	return list
}

// tooLong reports whether a list has more than maxElements.
func tooLong(list json.RawMessage) bool {
	if bytes.Count(list, []byte(",")) < maxElements {
		return false
	}
	var element json.RawMessage
	d, n := json.NewDecoder(bytes.NewReader(list)), 0
	for _, err := d.Token(); err == nil && d.More() && n <= maxElements; n++ {
		err = d.Decode(&element)
	}
	return n > maxElements
}

// numbersOf returns NaN for each value that is not a number.
func numbersOf(list []json.RawMessage) []float64 {
	numbers := make([]float64, len(list))
	for i, value := range list {
		numbers[i] = math.NaN()
		if n, err := strconv.ParseFloat(string(value), 64); err == nil {
			numbers[i] = n
		}
	}
	return numbers
}

// eachField calls do for the fields of an object, in their order. Any other value is one field.
func eachField(value json.RawMessage, do func(name string, field json.RawMessage)) {
	if len(value) == 0 {
		return
	}
	if value[0] != '{' {
		do("value", value)
		return
	}
	d := json.NewDecoder(bytes.NewReader(value))
	for _, err := d.Token(); err == nil && d.More(); {
		var field json.RawMessage
		key, _ := d.Token() // Decode reports an error too
		if err = d.Decode(&field); err == nil {
			name, _ := key.(string)
			do(name, field)
		}
	}
}

// columnsOf splits values into up to maxColumns columns. narrow reports that there are more.
func columnsOf(list []json.RawMessage) (names []string, columns [][]json.RawMessage, narrow bool) {
	for row, value := range list {
		eachField(value, func(name string, field json.RawMessage) {
			i := slices.Index(names, name)
			if i < 0 {
				if i = len(names); i == maxColumns {
					narrow = true
					return
				}
				names, columns = append(names, name), append(columns, make([]json.RawMessage, len(list)))
			}
			columns[i][row] = field
		})
	}
	for i, name := range names {
		names[i] = clip(name, maxLine)
	}
	return names, columns, narrow
}

// newGrid returns a table of values whose positions begin at first. Numbers keep all their digits.
func newGrid(first int, list []json.RawMessage) *grid {
	names, columns, narrow := columnsOf(list)
	g := &grid{Columns: names, Rows: make([]gridRow, len(list)), Narrow: narrow}
	for i := range g.Rows {
		g.Rows[i].Position = first + i
		for _, column := range columns {
			text := string(column[i])
			_ = json.Unmarshal(column[i], &text) // removes the quotes of a string, and leaves other values
			g.Rows[i].Cells = append(g.Rows[i].Cells, clip(text, maxLine))
		}
	}
	return g
}

// matrixGrid returns a table with up to limit columns for rows that are lists of numbers, and nil for
// other values.
func matrixGrid(first int, rows []json.RawMessage, limit int) *grid {
	if len(rows) == 0 {
		return nil
	}
	g := &grid{}
	for i, row := range rows {
		if row[0] != '[' {
			return nil
		}
		cells := []string{}
		d := json.NewDecoder(bytes.NewReader(row))
		for _, err := d.Token(); err == nil && d.More() && len(cells) < limit; {
			var cell json.RawMessage
			err = d.Decode(&cell)
			text := strings.Trim(string(cell), `"`) // NaN, infinities and complex numbers are strings
			if _, wrong := strconv.ParseComplex(text, 128); wrong != nil {
				return nil
			}
			cells = append(cells, clip(text, maxLine))
		}
		if len(cells) == 0 || i > 0 && len(cells) != len(g.Rows[0].Cells) {
			return nil
		}
		g.Rows, g.Narrow = append(g.Rows, gridRow{Position: first + i, Cells: cells}), g.Narrow || d.More()
	}
	for i := range g.Rows[0].Cells {
		g.Columns = append(g.Columns, strconv.Itoa(i))
	}
	return g
}

// chartsOf returns a chart for a list of numbers, or for the numeric fields of a list of objects.
func chartsOf(first int, list []json.RawMessage) (charts []*chart) {
	const maxObjects = 10_000 // objects are slow to split, and each column needs memory
	if slices.ContainsFunc(list, func(v json.RawMessage) bool { return bytes.HasPrefix(v, []byte("{")) }) {
		list = list[:min(len(list), maxObjects)]
	}
	names, columns, _ := columnsOf(list)
	for i, name := range names {
		if c := newChart(name, first, numbersOf(columns[i])); c != nil && len(charts) < maxCharts {
			charts = append(charts, c)
		}
	}
	return charts
}
