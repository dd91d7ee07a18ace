package jupyter

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/console"
	"farm/internal/present"
)

// maxPlotted is the greatest size of a variable that %plot reads, in bytes of JSON.
const maxPlotted = 64 << 20

func plotFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "title"}, &cli.IntFlag{Name: "bins"}}
}

// plot runs %plot.
func (r *run) plot(s step) error {
	kind, ok := map[string]present.ChartKind{"line": present.LineChart, "scatter": present.ScatterChart, "hist": present.Histogram}[s.args[0]]
	if !ok {
		return s.usageError(console.QuoteStart(s.args[0]) + " is not line, scatter or hist")
	}
	chart := present.Chart{Kind: kind, Title: s.flags.String("title"), Bins: s.flags.Int("bins")}
	paths := s.args[1:]
	var x []float64
	if kind != present.Histogram && len(paths) > 1 {
		series, err := r.series(paths[0])
		if err != nil {
			return err
		}
		if len(series) != 1 {
			return s.usageError(fmt.Sprintf("%s has %d columns, but X must be one", paths[0], len(series)))
		}
		x, chart.XLabel, paths = append([]float64{}, series[0].Y...), paths[0], paths[1:]
	}
	for _, path := range paths {
		series, err := r.series(path)
		if err != nil {
			return err
		}
		for _, one := range series {
			one.X = x
			chart.Series = append(chart.Series, one)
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

// series returns the numbers of a variable, or of one of its columns if path is VARIABLE.COLUMN.
func (r *run) series(path string) ([]present.Series, error) {
	name, column, _ := strings.Cut(path, ".")
	v, err := r.namespace().Peek(r.work, name, maxPlotted)
	if err != nil {
		return nil, err
	}
	all, err := present.SeriesOf(name, present.Value{JSON: v.JSON, Type: v.Type, Shown: v.Shown})
	if err != nil || column == "" {
		return all, err
	}
	var columns []string
	for _, one := range all {
		if one.Name == column {
			return []present.Series{one}, nil
		}
		columns = append(columns, one.Name)
	}
	return nil, fmt.Errorf("%s has no column %s with numbers; it has %s", name, column, strings.Join(columns, ", "))
}
