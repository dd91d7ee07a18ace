package present

import (
	"fmt"
	"image/color"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func extentOf(values ...float64) (e extent) {
	for _, v := range values {
		e.add(v)
	}
	return e
}

func TestTicksAreRound(t *testing.T) {
	for want, values := range map[string][]float64{
		"0 0.1 0.2 0.3 0.4":        {0.01, 0.39},
		"-50 0 50 100":             {-3, 99},
		"0 1":                      {0, 1},
		"2 3 4":                    {3, 3},
		"-1 0 1":                   {0},
		"1990 2000 2010 2020 2030": {1994, 2026},
		"0 20,000 40,000 60,000":   {1, 51234},
		"0 5e-9 1e-8 1.5e-8":       {1e-9, 1.2e-8},
		"-1e308 0 1e308":           {-math.MaxFloat64, math.MaxFloat64},
		"0.26 0.28 0.30 0.32 0.34": {0.3, math.Nextafter(0.3, 1)},
		"1e9 1.000000001e9":        {1e9, 1e9 + 1},
	} {
		var labels []string
		for _, tick := range newAxis(extentOf(values...), 4, false).ticks {
			labels = append(labels, tick.label)
		}
		if got := strings.Join(labels, " "); got != want {
			t.Errorf("%v: got %s, want %s", values, got, want)
		}
	}
}

func TestBins(t *testing.T) {
	for _, c := range []struct {
		values []float64
		bins   int
		want   string
	}{
		{[]float64{1, 2, 2, 3, 3, 3}, 0, "[0.5 1.5 2.5 3.5] [1 2 3]"},
		{[]float64{0, 0.3, 0.7}, 0, "[0 0.1 0.2 0.3 0.4 0.5 0.6 0.7] [1 0 0 1 0 0 1]"},
		{[]float64{0, 1, 2, 4}, 2, "[0 2 4] [2 2]"},
		{[]float64{7, 7}, 0, "[5.5 6.5 7.5 8.5] [0 2 0]"},
	} {
		edges := binEdges(extentOf(c.values...), c.bins)
		if got := fmt.Sprint(edges, countBins(append(c.values, math.NaN(), math.Inf(1)), edges)); got != c.want {
			t.Errorf("%v: got %s, want %s", c.values, got, c.want)
		}
	}
}

func TestSeriesOf(t *testing.T) {
	for _, c := range []struct {
		value Value
		want  string
	}{
		{raw(`[1,"NaN",null,"-Inf",2e3]`, ""), "[{v [] [1 NaN NaN -Inf 2000]}] <nil>"},
		{raw(`null`, "[]int"), "[{v [] []}] <nil>"},
		{raw(`[{"s":"7","a":1},null,{"b":2}]`, ""), "[{a [] [1 NaN NaN]} {b [] [NaN NaN 2]}] <nil>"},
		{raw(`{"p":[1,2],"q":[3],"r":5}`, ""), "[{p [] [1 2]} {q [] [3]}] <nil>"},
		{Value{JSON: []byte(`{}`), Shown: `[[1,2],[3,4]]`}, "[{0 [] [1 3]} {1 [] [2 4]}] <nil>"},
		{Value{JSON: []byte(`{}`), Shown: `[[1,2],[3…`}, "too large"},
		{Value{Missing: "it contains itself"}, "cannot draw v: it contains itself"},
		{valueOf(t, make([][MaxColumns + 1]int, 2)), "more than 16 columns"},
		{raw(`["a"]`, ""), "needs a list of numbers"},
		{raw(`5`, ""), "needs a list of numbers"},
	} {
		if got := fmt.Sprint(SeriesOf("v", c.value)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.value.JSON, got, c.want)
		}
	}
}

func TestInvalidCharts(t *testing.T) {
	for want, c := range map[string]Chart{
		"the limit is 8":          {Series: make([]Series, 9)},
		"1 to 500 bins":           {Kind: Histogram, Bins: 501},
		"1 value for x and 2 for": {Series: []Series{{X: []float64{1}, Y: []float64{1, 2}}}},
	} {
		if _, err := c.SVG(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

var (
	seriesPath = regexp.MustCompile(`class="series".* d="(.*)"`)
	pathVertex = regexp.MustCompile(`[ML]([^ ]+) ([^MLh]+)`)
	chartSize  = regexp.MustCompile(`viewBox="0 0 (\d+) (\d+)"`)
)

// checkChart returns the texts of a chart, and the rows of pixels in which its series have
// vertices.
func checkChart(t *testing.T, c Chart) (texts string, rows map[float64]bool) {
	t.Helper()
	svg, err := c.SVG()
	if again, _ := c.SVG(); err != nil || len(svg) > MaxSVGBytes || again != svg {
		t.Fatalf("%d bytes, %v", len(svg), err)
	}
	pixels := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	size, rows := chartSize.FindStringSubmatch(svg), map[float64]bool{}
	for _, path := range seriesPath.FindAllStringSubmatch(svg, -1) {
		for _, m := range pathVertex.FindAllStringSubmatch(path[1], -1) {
			if x, y := pixels(m[1]), pixels(m[2]); !(0 <= x && x <= pixels(size[1]) && 0 <= y && y <= pixels(size[2])) {
				t.Fatalf("%s is outside of %.3000s", m[0], svg)
			}
			rows[pixels(m[2])] = true
		}
	}
	return strings.Join(parseMarkup(t, svg, []string{"svg", "g", "path", "rect", "text"}), ""), rows
}

func TestEveryChartIsBoundedAndWellFormed(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	special := []float64{0, 1, -1, 0.1, 1e15, 1 << 53, 5e-324, 1e-290, math.MaxFloat64, -math.MaxFloat64, math.NaN(), math.Inf(1), math.Inf(-1)}
	numbers := func(n int) []float64 {
		list, center, spread := make([]float64, n), special[r.IntN(len(special))], math.Pow(10, float64(r.IntN(40)-20)*[]float64{1, 16}[r.IntN(2)])
		for i := range list {
			list[i] = center + spread*r.NormFloat64()
			if r.IntN(20) == 0 {
				list[i] = special[r.IntN(len(special))]
			}
		}
		return list
	}
	for range 1500 {
		c := Chart{Kind: ChartKind(r.IntN(3)), Title: randomText(r), XLabel: randomText(r), YLabel: randomText(r), Bins: r.IntN(2) * r.IntN(20), Width: r.IntN(700), Height: r.IntN(400)}
		for range []int{0, 1, 1, 1, 2, MaxSeries}[r.IntN(6)] {
			s := Series{Name: randomText(r), Y: numbers(r.IntN(6))}
			if r.IntN(2) == 0 {
				s.X = numbers(len(s.Y))
			}
			c.Series = append(c.Series, s)
		}
		if texts, rows := checkChart(t, c); Visible(texts) != texts || (len(rows) == 0) != strings.Contains(texts, "no data") {
			t.Fatalf("%+v has %d rows and the texts %q", c, len(rows), texts)
		}
	}
}

func TestAMillionPointsKeepTheirOutlier(t *testing.T) {
	values := make([]float64, 1_000_000)
	values[54_321], values[54_322] = 1, math.NaN()
	for _, kind := range []ChartKind{LineChart, ScatterChart} {
		if texts, rows := checkChart(t, Chart{Kind: kind, Series: []Series{{Y: values}}}); len(rows) != 2 || !strings.Contains(texts, "Not drawn: 1 value") {
			t.Errorf("%v: rows %v, texts %q", kind, rows, texts)
		}
	}
}

func TestUnsortedLinesBecomePoints(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var cloud Series
	for range 30_000 {
		cloud.X, cloud.Y = append(cloud.X, r.Float64()), append(cloud.Y, r.Float64())
	}
	if texts, _ := checkChart(t, Chart{Series: []Series{cloud}}); !strings.Contains(texts, "Drawn as points") {
		t.Errorf("unsorted: %q", texts)
	}
	slices.Sort(cloud.X)
	if texts, _ := checkChart(t, Chart{Series: slices.Repeat([]Series{cloud}, MaxSeries), Width: maxChartSide}); strings.Contains(texts, "Drawn as points") {
		t.Errorf("sorted: %q", texts)
	}
}

func TestLinesHaveGaps(t *testing.T) {
	a := &axis{high: 4, highPixel: 40}
	if p, _ := linePath(&Series{Y: []float64{1, 2, math.NaN(), 3, math.Inf(1)}}, a, a); string(p.data) != "M0 10h0L10 20M30 30h0" {
		t.Errorf("%s", p.data)
	}
}

func TestColoursSuitBothThemes(t *testing.T) {
	luminance := func(hex string) (sum float64) {
		var c color.RGBA
		fmt.Sscanf(hex, "#%2x%2x%2x", &c.R, &c.G, &c.B)
		for weight, level := range map[float64]uint8{0.2126: c.R, 0.7152: c.G, 0.0722: c.B} {
			sum += weight * math.Pow((float64(level)/255+0.055)/1.055, 2.4)
		}
		return sum + 0.05
	}
	for _, colour := range append(palette[:], textColor) {
		if light, dark := luminance("#ffffff")/luminance(colour), luminance(colour)/luminance("#212121"); min(light, dark) < 3 {
			t.Errorf("%s has the contrasts %.1f and %.1f", colour, light, dark)
		}
	}
}

func TestTextCountsOnlyDrawnPoints(t *testing.T) {
	series := []Series{{X: []float64{1, math.Inf(1), 3}, Y: []float64{1, 2, math.NaN()}}}
	for kind, want := range map[ChartKind]string{LineChart: "line chart: 1 point", Histogram: "histogram: 2 values"} {
		if got := (Chart{Kind: kind, Series: series}).Text(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTimeTicksAreRound(t *testing.T) {
	for want, texts := range map[string][]string{
		"10:00:00,10:00:01":                   {"2024-01-01T10:00:00.1Z", "2024-01-01T10:00:00.2Z"},
		"Jan 1 10:00,Jan 1 11:00,Jan 1 12:00": {"2024-01-01T09:30:00+02:00", "2024-01-01T10:30:00Z"},
		"2024-01,2024-04,2024-07,2024-10":     {"2024-01-01T00:00:00Z", "2024-12-01T00:00:00Z"},
		"2000,2010,2020":                      {"1994-01-01T00:00:00Z", "", "2026-01-01T00:00:00Z"},
		"1000,2000":                           {"0001-01-01T00:00:00Z", "2026-01-01T00:00:00Z"},
	} {
		x, _ := TimesOf(texts)
		var labels []string
		for _, tick := range newTimeAxis(extentOf(x[0], x[len(x)-1]), 4).ticks {
			labels = append(labels, tick.label)
		}
		if got := strings.Join(labels, ","); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestBars(t *testing.T) {
	for _, n := range []int{0, 1, MaxBars} {
		c := Chart{Kind: BarChart, Labels: slices.Repeat([]string{"a long <label>"}, n), Series: []Series{{Y: slices.Repeat([]float64{-3}, n)}}}
		svg, err := c.SVG()
		if err != nil || strings.Count(svg, "a long &lt;label&gt;") != n || strings.Contains(svg, "NaN") {
			t.Errorf("%d bars: %v\n%s", n, err, svg)
		}
		c.Labels = append(c.Labels, "one more")
		if _, err := c.SVG(); err == nil {
			t.Errorf("a chart with %d labels and %d values has no error", n+1, n)
		}
	}
}
