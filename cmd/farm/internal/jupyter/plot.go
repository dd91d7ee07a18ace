package jupyter

import (
	"fmt"
	"go/types"
	"strconv"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
)

// maxPlotted is the greatest size of a variable that %plot reads, in bytes of JSON.
const maxPlotted = 64 << 20

// chartKinds has the values of KIND.
var chartKinds = map[string]present.ChartKind{"line": present.LineChart, "scatter": present.ScatterChart, "bar": present.BarChart, "hist": present.Histogram}

// plot runs "%plot KIND [X] Y...". Each argument after KIND is a path: VARIABLE or VARIABLE.FIELD.
func (r *run) plot(s step) error {
	kind, ok := chartKinds[s.args[0]]
	if !ok {
		return s.usageError(console.QuoteStart(s.args[0]) + " is not line, scatter, bar or hist")
	}
	chart := present.Chart{Kind: kind, Title: s.options.title, Bins: s.options.bins}
	paths := s.args[1:]
	col, err := r.readColumn(paths[0])
	if err != nil {
		return err
	}
	var keys present.KeyAxis
	// A map whose keys are times or numbers brings its own horizontal axis.
	_, _, isKeyed := present.EntriesOf(col.value)
	isKeyed = isKeyed && kind != present.BarChart
	var x []float64
	hasX := kind != present.Histogram && len(paths) > 1 && !isKeyed
	if hasX {
		if x, err = r.setX(s, &chart, paths[0], col); err != nil {
			return err
		}
		paths = paths[1:]
	}
	for i, path := range paths {
		if hasX || i > 0 { // otherwise col has this path already
			if col, err = r.readColumn(path); err != nil {
				return err
			}
		}
		if isKeyed {
			err = addEntries(&chart, &keys, path, col)
		} else {
			err = r.addSeries(s, &chart, path, col, x)
		}
		if err != nil {
			return err
		}
		if len(chart.Series) > present.MaxSeries {
			break // SVG refuses the chart
		}
	}
	if len(paths) == 1 && kind == present.Histogram {
		chart.XLabel = paths[0]
	} else if len(paths) == 1 {
		chart.YLabel = paths[0]
	}
	svg, err := chart.SVG()
	if err != nil {
		return err
	}
	r.out.display(object{"image/svg+xml": svg, "text/plain": chart.Text()})
	return nil
}

// setX takes the horizontal axis of a chart from an argument: labels for bars, and else times or
// numbers. It returns the X of the series, which is nil for bars.
func (r *run) setX(s step, chart *present.Chart, path string, col column) ([]float64, error) {
	chart.XLabel = path
	texts, isText := col.texts()
	if chart.Kind == present.BarChart && isText {
		chart.Labels = texts
		return nil, r.nameLabels(chart, col)
	}
	if x, ok := present.TimesOf(texts); ok {
		chart.XTime = true
		return x, nil
	}
	allSeries, err := col.series()
	if err != nil {
		return nil, err
	}
	if len(allSeries) != 1 {
		return nil, s.usageError(fmt.Sprintf("%s has %d columns, but X must be one", path, len(allSeries)))
	}
	if chart.Kind != present.BarChart {
		return append([]float64{}, allSeries[0].Y...), nil
	}
	for _, n := range allSeries[0].Y {
		chart.Labels = append(chart.Labels, strconv.FormatFloat(n, 'f', -1, 64))
	}
	return nil, r.nameLabels(chart, col)
}

// nameLabels replaces the labels of bars by the texts of their method String, if they have one.
// Only a cell can call that, so the texts come from the display of the variable.
func (r *run) nameLabels(chart *present.Chart, col column) error {
	if len(chart.Labels) > present.MaxBars {
		return nil // SVG refuses the chart
	}
	scope, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	label, isKey := col.labelType(scope.typeOf(col.variable))
	if label == nil || !hasString(label) {
		return nil
	}
	// A cell with only the name of the variable displays its value.
	info, err := r.runTask(r.currentNamespace, col.variable, ignoreEvent)
	if err != nil {
		return err
	}
	texts, _ := present.TextsOf([]byte(info.Shown), col.field.inJSON)
	if isKey {
		texts = present.KeysOf([]byte(info.Shown))
	}
	if len(texts) == len(chart.Labels) {
		chart.Labels = texts
	}
	return nil
}

// hasString reports whether t is a concrete type with a method String.
func hasString(t types.Type) bool {
	method, _, _ := types.LookupFieldOrMethod(t, true, nil, "String")
	return method != nil && !types.IsInterface(t)
}

// addSeries adds the numbers of an argument to a chart. A bar chart without an X takes its labels
// from a map.
func (r *run) addSeries(s step, chart *present.Chart, path string, col column, x []float64) error {
	if chart.Kind == present.BarChart && chart.XLabel == "" {
		labels, y, ok := present.BarsOf(col.value.JSON)
		if !ok || col.field.inGo != "" {
			return s.usageError("a bar chart needs a map of numbers, or labels as X and numbers as Y")
		}
		chart.Labels, chart.Series = labels, []present.Series{{Name: path, Y: y}}
		return r.nameLabels(chart, col)
	}
	allSeries, err := col.series()
	for _, series := range allSeries {
		series.X = x
		chart.Series = append(chart.Series, series)
	}
	return err
}

// addEntries adds the values of a map to a chart. Except in a histogram, its keys are the
// horizontal axis.
func addEntries(chart *present.Chart, axis *present.KeyAxis, path string, col column) error {
	keys, values, ok := present.EntriesOf(col.value)
	if !ok {
		return fmt.Errorf("cannot draw %s beside a map: it is not a map whose keys are times or numbers", path)
	}
	var x []float64
	if chart.Kind != present.Histogram {
		if x, ok = axis.Positions(keys); !ok {
			return fmt.Errorf("cannot draw %s: the keys of all maps must be times, or all must be numbers", path)
		}
		chart.XTime = axis.IsTime()
	}
	col.value = values
	allSeries, err := col.series()
	for _, series := range allSeries {
		series.X = x
		chart.Series = append(chart.Series, series)
	}
	return err
}
