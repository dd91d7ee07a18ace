package present

import (
	"cmp"
	"fmt"
	"html"
	"strings"
)

// This file draws a Chart as SVG. Chart.SVG lists the stages, which are methods of drawing. As
// always in SVG, y grows downwards, so the lowPixel of the y axis is the bottom of the plot.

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
	textColor  = "#7b7b7b" // colour of texts; a picture cannot know the theme of its page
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
			s.X = nil // only Y decides whether a point counts
		}
		for i := range s.Y {
			if x, y := s.at(i); isFinite(x) && isFinite(y) {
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
	d := &drawing{Chart: c, nextY: margin}
	d.width = float64(min(max(cmp.Or(c.Width, 640), minChartWidth), maxChartSide))
	d.plotHeight = float64(min(max(cmp.Or(c.Height, 360), minChartHeight), maxChartSide)) - 2*margin - lineHeight
	d.measure()
	d.drawHeading()
	d.chooseAxes()
	d.drawAxes()
	if c.Kind == BarChart {
		d.drawBarLabels()
	}
	for i := range c.Series {
		d.drawSeries(i)
	}
	height := d.drawFooter()
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" class="%s" width="%g" height="%g" viewBox="0 0 %[2]g %[3]g" role="img" aria-label="%s" `+
		`font-family="system-ui, sans-serif" font-size="%d" fill="%s">`+"\n%s</svg>",
		noMath, d.width, height, html.EscapeString(c.Text()), fontSize, textColor, d.body.String()), nil
}

// drawing is a chart that is being drawn, from top to bottom. Titles, legends and notes add to its
// height.
type drawing struct {
	Chart
	width, plotHeight float64
	nextY             float64 // the first free row of pixels
	body              strings.Builder

	xRange, yRange extent
	skipped        int       // points that are not finite
	edges          []float64 // of the bins of a histogram
	counts         [][]int   // of each series and bin
	xAxis, yAxis   *axis
	dotted         bool // a line was drawn as dots
}

// measure finds the ranges of both axes, and counts the bins of a histogram.
func (d *drawing) measure() {
	for _, s := range d.Series {
		if d.Kind == Histogram {
			// A histogram has the values on its horizontal axis.
			s.X = s.Y
		}
		for i := range s.Y {
			if x, y := s.at(i); isFinite(x) && isFinite(y) {
				d.xRange.add(x)
				d.yRange.add(y)
			} else {
				d.skipped++
			}
		}
	}
	if d.Kind == BarChart {
		d.yRange.add(0) // bars begin at 0
	}
	if d.Kind != Histogram || d.xRange.count == 0 {
		return
	}
	d.edges = binEdges(d.xRange, d.Bins)
	d.YLabel = cmp.Or(d.YLabel, "count")
	// The vertical axis of a histogram has the counts, from 0 on.
	d.yRange = extent{}
	d.yRange.add(0)
	d.xRange.low, d.xRange.high = d.edges[0], d.edges[len(d.edges)-1]
	for i, s := range d.Series {
		d.counts = append(d.counts, countBins(s.Y, d.edges))
		for _, n := range d.counts[i] {
			d.yRange.add(float64(n))
		}
	}
}

// textWidth estimates the pixels of a text. The font of the reader is unknown, so the estimate is
// high.
func textWidth(text string) float64 { return float64(Columns(text)) * charWidth }

const charWidth = 7.5

// fitWidth shortens the text of a user to a width.
func fitWidth(text string, width float64) string {
	return Truncate(oneLine(Clip(text, MaxCellBytes)), int(width/charWidth))
}

func (d *drawing) drawText(x, y float64, attributes, text string) {
	fmt.Fprintf(&d.body, `<text x="%.1f" y="%.1f" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(text))
}

const centered = `text-anchor="middle"`

// drawHeading draws the title and the legend.
func (d *drawing) drawHeading() {
	const swatch, maxName = 16, 200 // widths of the colour sample and the name in the legend
	if d.Title != "" {
		d.drawText(d.width/2, d.nextY+fontSize, centered+` font-size="14" font-weight="600"`, fitWidth(d.Title, d.width*0.8))
		d.nextY += lineHeight + margin
	}
	if len(d.Series) < 2 {
		return
	}
	left := float64(margin)
	for i, s := range d.Series {
		name := fitWidth(cmp.Or(s.Name, fmt.Sprint("series ", i+1)), maxName)
		if left+swatch+textWidth(name) > d.width-margin {
			left = margin // begin a new line
			d.nextY += lineHeight
		}
		fmt.Fprintf(&d.body, `<rect x="%.1f" y="%.1f" width="10" height="10" rx="2" fill="%s"/>`, left, d.nextY, palette[i])
		d.drawText(left+swatch, d.nextY+9, `text-anchor="start"`, name)
		left += 2*swatch + textWidth(name)
	}
	d.nextY += lineHeight + margin
}

// newXAxis returns the horizontal axis, with about n ticks or fewer.
func (d *drawing) newXAxis(n int) *axis {
	switch {
	case d.Kind == BarChart:
		return &axis{low: -0.5, high: float64(max(len(d.Labels), 1)) - 0.5}
	case d.XTime:
		return newTimeAxis(d.xRange, n)
	}
	tight := d.Kind != ScatterChart
	return newAxis(d.xRange, n, tight)
}

// chooseAxes chooses the ticks of both axes and their positions. It also draws the label of the y
// axis.
func (d *drawing) chooseAxes() {
	const tickHeight, tickWidth, tickGap = 36, 60, 16 // pixels for each tick, and between labels
	const tight = false                               // the y axis begins and ends at a tick
	d.yAxis = newAxis(d.yRange, int(d.plotHeight/tickHeight), tight)
	d.yAxis.lowPixel, d.yAxis.highPixel = d.nextY+d.plotHeight, d.nextY
	left := 2*margin + d.yAxis.labelWidth()
	if d.YLabel != "" {
		left += lineHeight
		d.drawText(-d.nextY-d.plotHeight/2, margin+fontSize/2, centered+` transform="rotate(-90)"`, fitWidth(d.YLabel, d.plotHeight))
	}
	// Try fewer and fewer ticks until their labels fit side by side.
	for n := int((d.width - left) / tickWidth); ; n-- {
		d.xAxis = d.newXAxis(n)
		labelWidth := d.xAxis.labelWidth()
		d.xAxis.lowPixel = max(left, labelWidth/2)
		d.xAxis.highPixel = d.width - margin - labelWidth/2
		labelsFit := float64(len(d.xAxis.ticks))*(labelWidth+tickGap) <= d.xAxis.highPixel-d.xAxis.lowPixel
		if labelsFit || n <= minTicks {
			return
		}
	}
}

// drawAxes draws the axes with their ticks, and the grid.
func (d *drawing) drawAxes() {
	left, right := d.xAxis.lowPixel, d.xAxis.highPixel
	bottom, top := d.yAxis.lowPixel, d.yAxis.highPixel
	if d.xRange.count == 0 {
		d.xAxis.ticks, d.yAxis.ticks = nil, nil
		d.drawText((left+right)/2, d.nextY+d.plotHeight/2, centered, "no data")
	}
	var grid, frame path
	for _, t := range d.yAxis.ticks {
		y := d.yAxis.pixel(t.value)
		grid.add('M', left, y)
		grid.add('L', right, y)
		d.drawText(left-margin, y+fontSize/3, `text-anchor="end"`, t.label)
	}
	frame.add('M', left, top)
	frame.add('L', left, bottom)
	frame.add('L', right, bottom)
	free := 0.0 // where the previous label ends; a label that would overlap it is left out
	for _, t := range d.xAxis.ticks {
		x, half := d.xAxis.pixel(t.value), textWidth(t.label)/2
		frame.add('M', x, bottom)
		frame.add('L', x, bottom+margin/2)
		if x-half >= free {
			d.drawText(x, bottom+lineHeight, centered, t.label)
			free = x + half
		}
	}
	fmt.Fprintf(&d.body, `<g fill="none" stroke="%s"><path stroke-opacity=".2" d="%s"/><path stroke-opacity=".7" d="%s"/></g>`+"\n", textColor, grid.data, frame.data)
	d.nextY += d.plotHeight + lineHeight
}

// drawSeries draws the series with index i.
func (d *drawing) drawSeries(i int) {
	const fewDots = 500 // more dots are drawn smaller
	draw := func(p path, attributes string) {
		fmt.Fprintf(&d.body, `<path class="series" stroke="%s" stroke-linecap="round" stroke-linejoin="round" %s d="%s"/>`+"\n", palette[i], attributes, p.data)
	}
	switch {
	case d.xRange.count == 0:
		return
	case d.Kind == Histogram:
		opacity := 0.6 / float64(min(len(d.Series), 3)) // the bars of several series overlap
		draw(histogramPath(d.counts[i], d.edges, d.xAxis, d.yAxis), fmt.Sprintf(`fill="%s" fill-opacity="%.2f"`, palette[i], opacity))
		return
	case d.Kind == BarChart:
		draw(d.barsPath(i), fmt.Sprintf(`fill="%s" fill-opacity=".6"`, palette[i]))
		return
	case d.Kind != ScatterChart: // a line chart
		if p, ok := linePath(&d.Series[i], d.xAxis, d.yAxis); ok {
			width := 1.75
			if d.xRange.count <= len(d.Series) { // each line is a dot
				width = 6
			}
			draw(p, fmt.Sprintf(`fill="none" stroke-width="%g"`, width))
			return
		}
		d.dotted = true
	}
	// This is a scatter chart, or a line with too many vertices. linePath keeps at most four
	// consecutive points in a column of pixels, so such a line runs back and forth: x is not sorted.
	p, side := dotPath(&d.Series[i], d.xAxis, d.yAxis, maxDots/len(d.Series))
	width := 6.0
	if p.vertices > fewDots {
		width = max(3, 1.5*float64(side))
	}
	draw(p, fmt.Sprintf(`fill="none" stroke-width="%g" stroke-opacity=".75"`, width))
}

// drawFooter draws the label of the x axis and the notes. It returns the height of the chart.
func (d *drawing) drawFooter() float64 {
	line := func(x float64, attributes, text string) {
		d.nextY += lineHeight
		d.drawText(x, d.nextY, attributes, text)
	}
	if d.XLabel != "" {
		line((d.xAxis.lowPixel+d.xAxis.highPixel)/2, centered, fitWidth(d.XLabel, d.xAxis.highPixel-d.xAxis.lowPixel))
	}
	const note = `text-anchor="end" font-style="italic"`
	if d.skipped > 0 {
		line(d.width-margin, note, "Not drawn: "+Plural(d.skipped, "value")+" (NaN, infinite or missing)")
	}
	if d.dotted {
		line(d.width-margin, note, "Drawn as points, because x is not sorted")
	}
	return d.nextY + margin
}
