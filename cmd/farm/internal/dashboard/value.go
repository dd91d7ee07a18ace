package dashboard

import (
	"bytes"
	"encoding/json"
	"html/template"
	"math"
	"slices"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// MaxValueBytes is the greatest size of a value that pages read, as JSON, in bytes.
	MaxValueBytes = 16 << 20

	maxMatrixColumns = 100 // columns on the page of a matrix
	maxCharts        = 4   // charts for the columns of a table
	previewRows      = 5   // rows of the preview of a list
)

// Sizes of charts, in pixels.
const (
	chartWidth         = 480
	chartHeight        = 200
	previewChartHeight = 120
)

// display is a value in the forms that suit it.
type display struct {
	Text    string
	Picture string // address of an image
	Charts  []chart
	Grid    *grid
	Note    string // describes the parts that are not shown
	Warning string // names data that the JSON lacks
}

// chart is a line chart of a list, or of one field of its elements.
type chart struct {
	Name string
	SVG  template.HTML
}

// grid is a table of values.
type grid struct {
	Columns []string
	Rows    []gridRow
	Narrow  bool // some fields have no column
}

type gridRow struct {
	Position int
	Address  string      // of the page with the whole element, if any
	Task     string      // ID of the task that computed the row, if any
	State    tasks.State // state of the row in that task
	Cells    []string
}

// preview returns the short form of a value: an image, the first rows of a table, a chart, or text.
// picture is the address that serves the value if it is an image.
func preview(value json.RawMessage, goType, picture string, textLimit int) display {
	if isPicture(value, goType) {
		return display{Picture: picture}
	}
	list := present.Elements(value)
	first := list[:min(len(list), previewRows)]
	table := present.NewMatrix(first, present.MaxColumns) // nil unless the value is a matrix
	if hasObjects := len(list) > 0 && list[0][0] == '{'; hasObjects {
		table = present.NewTable(first)
	}
	if table != nil {
		d := display{Grid: newGrid(0, table)}
		if len(list) > previewRows {
			d.Note = "The first " + count(previewRows) + " of " + plural(len(list), "row") + "."
		}
		return d
	}
	if charts := chartsOf(0, list, previewChartHeight); charts != nil {
		return display{Charts: charts, Text: present.Line(present.Value{JSON: value, Type: goType}, maxLine)}
	}
	return display{Text: present.JSONText(value, textLimit)}
}

func isPicture(value json.RawMessage, goType string) bool {
	return present.PictureOf(present.Value{JSON: value, Type: goType}) != nil
}

// newGrid numbers the rows of a table, beginning with first.
func newGrid(first int, t *present.Table) *grid {
	g := &grid{Columns: t.Columns, Narrow: t.Narrow}
	for i, cells := range t.Rows {
		g.Rows = append(g.Rows, gridRow{Position: first + i, Cells: cells})
	}
	return g
}

// chartsOf returns a chart for a list of numbers, or for the numeric fields of a list of objects.
// The positions begin at first. A chart needs two finite numbers.
func chartsOf(first int, list []json.RawMessage, height int) (charts []chart) {
	const maxObjects = 10_000 // each field needs memory
	if slices.ContainsFunc(list, func(v json.RawMessage) bool { return bytes.HasPrefix(v, []byte("{")) }) {
		list = list[:min(len(list), maxObjects)]
	}
	for _, s := range present.FieldSeries(list) {
		finite := 0
		s.X = make([]float64, len(s.Y))
		for i, y := range s.Y {
			s.X[i] = float64(first + i)
			if !math.IsNaN(y) && !math.IsInf(y, 0) {
				finite++
			}
		}
		if finite < 2 || len(charts) == maxCharts {
			continue
		}
		svg, _ := present.Chart{Series: []present.Series{s}, Width: chartWidth, Height: height}.SVG() // one series with equal lengths is valid
		charts = append(charts, chart{Name: s.Name, SVG: template.HTML(svg)})
	}
	return charts
}
