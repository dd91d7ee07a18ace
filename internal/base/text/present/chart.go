package present

import (
	"cmp"
	"fmt"
	"html"
	"strings"
)

// Limits of a chart.
const (
	MaxSeries   = len(palette)
	MaxBins     = 500
	MaxSVGBytes = 1 << 20 // maxVertices and maxDots keep every chart below this size

	minChartWidth, minChartHeight, maxChartSide = 320, 120, 1600
)

// palette has the colours of series. Each has a contrast of at least 3 to white and to a dark page.
var palette = [...]string{"#3b82d6", "#d9730d", "#2a9d6f", "#dc4c64", "#9468d8", "#1a9bb0", "#a68a12", "#c75bb5"}

const (
	ink        = "#7b7b7b" // colour of texts; a picture cannot know the theme of its page
	fontSize   = 12
	lineHeight = 18
	margin     = 8
)

// ChartKind is the way in which a chart draws its series.
type ChartKind int

// The kinds of charts.
const (
	LineChart ChartKind = iota
	ScatterChart
	Histogram // counts the Y of each series, and ignores X
	BarChart  // has a bar for each label and series; X must be nil
)

func (k ChartKind) String() string {
	switch k {
	case ScatterChart:
		return "scatter chart"
	case BarChart:
		return "bar chart"
	case Histogram:
		return "histogram"
	}
	return "line chart"
}

// Chart describes a chart. Points that are not finite are left out, and a note counts them.
type Chart struct {
	Kind                  ChartKind
	Title, XLabel, YLabel string
	Series                []Series
	Labels                []string // of a bar chart
	XTime                 bool     // X is the result of TimesOf
	Bins                  int      // bins of a histogram; 0 chooses bins with round edges
	Width, Height         int      // pixels; 0 means 640 by 360
}

// Text describes the chart for readers who cannot see it.
func (c Chart) Text() string {
	var names []string
	points := 0
	for _, s := range c.Series {
		if c.Kind == Histogram || len(s.X) != len(s.Y) {
			s.X = nil
		}
		for i := range s.Y {
			if x, y := s.at(i); finite(x) && finite(y) {
				points++
			}
		}
		if s.Name != "" {
			names = append(names, s.Name)
		}
	}
	text := c.Kind.String()
	if subject := cmp.Or(c.Title, strings.Join(names, ", ")); subject != "" {
		text += " of " + oneLine(Clip(subject, MaxCellBytes))
	}
	switch c.Kind {
	case Histogram:
		return text + ": " + Plural(points, "value")
	case BarChart:
		return text + ": " + Plural(points, "bar")
	}
	return text + ": " + Plural(points, "point")
}

func (c Chart) check() error {
	if len(c.Series) > MaxSeries {
		return fmt.Errorf("the chart has %d series; the limit is %d", len(c.Series), MaxSeries)
	}
	if c.Bins < 0 || c.Bins > MaxBins {
		return fmt.Errorf("a histogram can have 1 to %d bins, not %d", MaxBins, c.Bins)
	}
	if c.Kind == BarChart {
		return c.checkBars()
	}
	for _, s := range c.Series {
		if c.Kind != Histogram && s.X != nil && len(s.X) != len(s.Y) {
			return fmt.Errorf("series %q has %s for x and %s for y; the numbers must be equal", Clip(s.Name, MaxCellBytes), Plural(len(s.X), "value"), Count(len(s.Y)))
		}
	}
	return nil
}

// SVG returns the chart as an SVG element with a transparent background. A page that contains it
// can change the colours of the elements text and .series.
func (c Chart) SVG() (string, error) {
	if err := c.check(); err != nil {
		return "", err
	}
	d := &drawing{Chart: c, top: margin}
	d.width = float64(min(max(cmp.Or(c.Width, 640), minChartWidth), maxChartSide))
	d.plotHeight = float64(min(max(cmp.Or(c.Height, 360), minChartHeight), maxChartSide)) - 2*margin - lineHeight
	d.measure()
	d.heading()
	d.axes()
	if c.Kind == BarChart {
		d.barLabels()
	}
	for i := range c.Series {
		d.series(i)
	}
	height := d.footer()
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" class="%s" width="%g" height="%g" viewBox="0 0 %[2]g %[3]g" role="img" aria-label="%s" `+
		`font-family="system-ui, sans-serif" font-size="%d" fill="%s">`+"\n%s</svg>",
		noMath, d.width, height, html.EscapeString(c.Text()), fontSize, ink, d.body.String()), nil
}

// drawing is a chart that is being drawn, from top to bottom. Titles, legends and notes add to its
// height.
type drawing struct {
	Chart
	width, plotHeight float64
	top               float64 // the first free row of pixels
	body              strings.Builder

	xs, ys  extent
	skipped int // points that are not finite
	edges   []float64
	counts  [][]int // of each series and bin
	x, y    *axis
	dotted  bool // a line was drawn as dots
}

// measure finds the ranges of both axes.
func (d *drawing) measure() {
	for _, s := range d.Series {
		if d.Kind == Histogram {
			// A histogram has the values on its horizontal axis.
			s.X = s.Y
		}
		for i := range s.Y {
			if x, y := s.at(i); finite(x) && finite(y) {
				d.xs.add(x)
				d.ys.add(y)
			} else {
				d.skipped++
			}
		}
	}
	if d.Kind == BarChart {
		d.ys.add(0)
	}
	if d.Kind != Histogram || d.xs.count == 0 {
		return
	}
	// The counts start at 0, which extent{count: 1} contains as its only number.
	d.edges, d.ys, d.YLabel = binEdges(d.xs, d.Bins), extent{count: 1}, cmp.Or(d.YLabel, "count")
	d.xs.low, d.xs.high = d.edges[0], d.edges[len(d.edges)-1]
	for i, s := range d.Series {
		d.counts = append(d.counts, countBins(s.Y, d.edges))
		for _, n := range d.counts[i] {
			d.ys.add(float64(n))
		}
	}
}

// textWidth estimates the pixels of a text. The font of the reader is unknown, so the estimate is
// high.
func textWidth(text string) float64 { return float64(Columns(text)) * charWidth }

const charWidth = 7.5

// fit shortens the text of a user to a width.
func fit(text string, width float64) string {
	return Truncate(oneLine(Clip(text, MaxCellBytes)), int(width/charWidth))
}

func (d *drawing) text(x, y float64, attributes, text string) {
	fmt.Fprintf(&d.body, `<text x="%.1f" y="%.1f" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(text))
}

const centered = `text-anchor="middle"`

// heading draws the title and the legend.
func (d *drawing) heading() {
	const swatch, maxName = 16, 200
	if d.Title != "" {
		d.text(d.width/2, d.top+fontSize, centered+` font-size="14" font-weight="600"`, fit(d.Title, d.width*0.8))
		d.top += lineHeight + margin
	}
	if len(d.Series) < 2 {
		return
	}
	left := float64(margin)
	for i, s := range d.Series {
		name := fit(cmp.Or(s.Name, fmt.Sprint("series ", i+1)), maxName)
		if left+swatch+textWidth(name) > d.width-margin {
			left, d.top = margin, d.top+lineHeight
		}
		fmt.Fprintf(&d.body, `<rect x="%.1f" y="%.1f" width="10" height="10" rx="2" fill="%s"/>`, left, d.top, palette[i])
		d.text(left+swatch, d.top+9, `text-anchor="start"`, name)
		left += 2*swatch + textWidth(name)
	}
	d.top += lineHeight + margin
}

// newXAxis returns the horizontal axis, with about n ticks or fewer.
func (d *drawing) newXAxis(n int) *axis {
	switch {
	case d.Kind == BarChart:
		return &axis{low: -0.5, high: float64(max(len(d.Labels), 1)) - 0.5}
	case d.XTime:
		return newTimeAxis(d.xs, n)
	}
	return newAxis(d.xs, n, d.Kind != ScatterChart)
}

// axes chooses the axes, and draws their ticks and the grid.
func (d *drawing) axes() {
	const tickHeight, tickWidth, tickGap = 36, 60, 16
	d.y = newAxis(d.ys, int(d.plotHeight/tickHeight), false)
	d.y.from, d.y.to = d.top+d.plotHeight, d.top
	left := 2*margin + d.y.labelWidth()
	if d.YLabel != "" {
		left += lineHeight
		d.text(-d.top-d.plotHeight/2, margin+fontSize/2, centered+` transform="rotate(-90)"`, fit(d.YLabel, d.plotHeight))
	}
	// Try fewer and fewer ticks until their labels fit side by side.
	n := int((d.width - left) / tickWidth)
	for ; ; n-- {
		d.x = d.newXAxis(n)
		d.x.from, d.x.to = max(left, d.x.labelWidth()/2), d.width-margin-d.x.labelWidth()/2
		if n <= 3 || float64(len(d.x.ticks))*(d.x.labelWidth()+tickGap) <= d.x.to-d.x.from {
			break
		}
	}
	if d.xs.count == 0 {
		d.x.ticks, d.y.ticks = nil, nil
		d.text((d.x.from+d.x.to)/2, d.top+d.plotHeight/2, centered, "no data")
	}
	var grid, frame path
	for _, t := range d.y.ticks {
		y := d.y.pixel(t.value)
		grid.add('M', d.x.from, y)
		grid.add('L', d.x.to, y)
		d.text(d.x.from-margin, y+fontSize/3, `text-anchor="end"`, t.label)
	}
	frame.add('M', d.x.from, d.y.to)
	frame.add('L', d.x.from, d.y.from)
	frame.add('L', d.x.to, d.y.from)
	free := 0.0 // the left edge of the space for labels
	for _, t := range d.x.ticks {
		x, half := d.x.pixel(t.value), textWidth(t.label)/2
		frame.add('M', x, d.y.from)
		frame.add('L', x, d.y.from+margin/2)
		if x-half >= free {
			d.text(x, d.y.from+lineHeight, centered, t.label)
			free = x + half
		}
	}
	fmt.Fprintf(&d.body, `<g fill="none" stroke="%s"><path stroke-opacity=".2" d="%s"/><path stroke-opacity=".7" d="%s"/></g>`+"\n", ink, grid.d, frame.d)
	d.top += d.plotHeight + lineHeight
}

// series draws the series with index i.
func (d *drawing) series(i int) {
	const fewDots = 500 // more dots are drawn smaller
	draw := func(p path, attributes string) {
		fmt.Fprintf(&d.body, `<path class="series" stroke="%s" stroke-linecap="round" stroke-linejoin="round" %s d="%s"/>`+"\n", palette[i], attributes, p.d)
	}
	switch {
	case d.xs.count == 0:
		return
	case d.Kind == Histogram:
		draw(barPath(d.counts[i], d.edges, d.x, d.y), fmt.Sprintf(`fill="%s" fill-opacity="%.2f"`, palette[i], 0.6/float64(min(len(d.Series), 3))))
		return
	case d.Kind == BarChart:
		draw(d.bars(i), fmt.Sprintf(`fill="%s" fill-opacity=".6"`, palette[i]))
		return
	case d.Kind != ScatterChart:
		if p, ok := linePath(&d.Series[i], d.x, d.y); ok {
			width := 1.75
			if d.xs.count <= len(d.Series) { // each line is a dot
				width = 6
			}
			draw(p, fmt.Sprintf(`fill="none" stroke-width="%g"`, width))
			return
		}
		d.dotted = true
	}
	p, side := dotPath(&d.Series[i], d.x, d.y, maxDots/len(d.Series))
	width := 6.0
	if p.vertices > fewDots {
		width = max(3, 1.5*float64(side))
	}
	draw(p, fmt.Sprintf(`fill="none" stroke-width="%g" stroke-opacity=".75"`, width))
}

// footer draws the label of the x axis and the notes. It returns the height of the chart.
func (d *drawing) footer() float64 {
	line := func(x float64, attributes, text string) {
		d.top += lineHeight
		d.text(x, d.top, attributes, text)
	}
	if d.XLabel != "" {
		line((d.x.from+d.x.to)/2, centered, fit(d.XLabel, d.x.to-d.x.from))
	}
	const note = `text-anchor="end" font-style="italic"`
	if d.skipped > 0 {
		line(d.width-margin, note, "Not drawn: "+Plural(d.skipped, "value")+" (NaN, infinite or missing)")
	}
	if d.dotted {
		line(d.width-margin, note, "Drawn as points, because x is not sorted")
	}
	return d.top + margin
}
