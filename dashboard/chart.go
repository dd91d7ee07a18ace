package dashboard

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// chartColumns is the width of the viewBox of a chart. Its height is 100.
const chartColumns = 300

// chart is a series of numbers as an SVG path.
type chart struct {
	Name        string
	Path        string
	Low, High   string // values at the lower and upper edge
	First, Last int    // positions at the left and right edge
}

// newChart draws values whose positions begin at first. It returns nil if fewer than two are finite.
func newChart(name string, first int, values []float64) *chart {
	low, high, finite := extremes(values)
	if finite < 2 {
		return nil
	}
	return &chart{name, linePath(values, low, high), shortNumber(low), shortNumber(high), first, first + len(values) - 1}
}

// extremes returns the range and the number of the finite values.
func extremes(values []float64) (low, high float64, finite int) {
	low, high = math.Inf(1), math.Inf(-1)
	for _, v := range values {
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			low, high, finite = min(low, v), max(high, v), finite+1
		}
	}
	return low, high, finite
}

// linePath returns a line through values, with gaps for those that are not finite. If several
// values share a column, the line covers their range, so that no outlier disappears.
func linePath(values []float64, low, high float64) string {
	y := func(v float64) float64 {
		if span := high/2 - low/2; span > 0 { // halves cannot overflow
			return 100 - 100*((v/2-low/2)/span)
		}
		return 50
	}
	var path strings.Builder
	columns, pen := min(len(values), chartColumns), 'M'
	for i := range columns {
		least, most, finite := extremes(values[i*len(values)/columns : (i+1)*len(values)/columns])
		if finite == 0 {
			pen = 'M'
			continue
		}
		fmt.Fprintf(&path, "%c%.4g %.3g", pen, float64(i*chartColumns)/float64(max(columns-1, 1)), y(least))
		if most > least || pen == 'M' { // a line without length is a dot
			fmt.Fprintf(&path, "V%.3g", y(most))
		}
		pen = 'L'
	}
	return path.String()
}

func shortNumber(v float64) string {
	if size := math.Abs(v); size >= 1000 && size < 1e9 {
		return count(int64(math.Round(v)))
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}
