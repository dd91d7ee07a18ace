package present

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
)

// This file turns series into SVG paths whose size does not depend on the number of points.

const (
	maxVertices = 4*maxChartSide + 4 // of a line; enough for any series whose X is sorted
	maxDots     = 16_000             // of all series of a chart
	minAutoBins = 10
	maxAutoBins = 60
)

// path is the attribute d of an SVG path. Its command M moves to a point, and L draws a line to it.
type path struct {
	data     []byte
	vertices int
}

func (p *path) add(command byte, x, y float64) {
	p.data = appendPixel(append(p.data, command), x)
	p.data = appendPixel(append(p.data, ' '), y)
	p.vertices++
}

// dot ends a line without length, which round caps make visible.
func (p *path) dot() { p.data = append(p.data, "h0"...) }

func appendPixel(b []byte, v float64) []byte {
	return strconv.AppendFloat(b, math.Round(v*10)/10, 'f', -1, 64)
}

type vertex struct {
	index int
	x, y  float64
}

// linePath returns a line through a series, with gaps at points that are not finite. Of consecutive
// points in one column of pixels it keeps the first, lowest, highest and last, so that no outlier
// disappears. It reports false if the line changes its direction too often.
func linePath(s *Series, xAxis, yAxis *axis) (p path, ok bool) {
	var first, lowest, highest, last vertex
	var (
		inColumn  bool // the four vertices describe a column of pixels
		afterGap  bool // a point that is not finite has come since the last vertex
		connected bool // the line continues from the previous column
	)
	flushColumn := func() {
		kept := []vertex{first, lowest, highest, last}
		slices.SortFunc(kept, func(a, b vertex) int { return cmp.Compare(a.index, b.index) })
		for i, v := range slices.Compact(kept) {
			if i > 0 || connected {
				p.add('L', v.x, v.y)
			} else {
				p.add('M', v.x, v.y)
				p.dot()
			}
		}
	}
	for i := 0; i < len(s.Y) && p.vertices <= maxVertices; i++ {
		x, y := s.at(i)
		if !isFinite(x) || !isFinite(y) {
			afterGap = true
			continue
		}
		v := vertex{index: i, x: xAxis.pixel(x), y: yAxis.pixel(y)}
		if !inColumn || int(v.x) != int(first.x) {
			if inColumn {
				flushColumn()
			}
			first, lowest, highest = v, v, v
			connected = inColumn && !afterGap
			inColumn = true
		}
		if v.y < lowest.y {
			lowest = v
		} else if v.y > highest.y {
			highest = v
		}
		last = v
		afterGap = false
	}
	if inColumn {
		flushColumn()
	}
	return p, p.vertices <= maxVertices
}

// dotPath returns at most limit dots for a series. Each square of a grid gets one dot if it has any
// point, so no outlier disappears. side is the size of these squares in pixels.
func dotPath(s *Series, xAxis, yAxis *axis, limit int) (p path, side int) {
	// Make the grid coarser until the dots are few enough.
	for side = 1; ; side += 1 + side/4 {
		columns, rows := int(xAxis.highPixel)/side+2, int(yAxis.lowPixel)/side+2
		taken := make([]bool, columns*rows)
		p = path{}
		for i := 0; i < len(s.Y) && p.vertices <= limit; i++ {
			if x, y := s.at(i); isFinite(x) && isFinite(y) {
				x, y = xAxis.pixel(x), yAxis.pixel(y)
				if square := &taken[int(y)/side*columns+int(x)/side]; !*square {
					*square = true
					p.add('M', x, y)
					p.dot()
				}
			}
		}
		if p.vertices <= limit {
			return p, side
		}
	}
}

// binEdges returns the edges of n equal bins, or for 0 of a suitable number of bins with round
// edges.
func binEdges(values extent, n int) (edges []float64) {
	e := values.widened()
	if n > 0 {
		for i := range n {
			edges = append(edges, 2*(e.low/2+(e.high/2-e.low/2)*(float64(i)/float64(n)))) // halves cannot overflow
		}
		return append(edges, e.high)
	}
	bins := int(3 * math.Cbrt(float64(e.count))) // a rule of thumb
	s := stepFor(e, min(max(bins, minAutoBins), maxAutoBins))
	if e.hasFractions {
		return s.cover(e.low, e.high)
	}
	// Each bin covers the same number of integers. If that is one, the integer is in the middle of
	// its bar.
	edges = s.cover(e.low, math.Nextafter(e.high, math.MaxFloat64))
	if s == (step{digit: 1, exponent: 0}) {
		for i := range edges {
			edges[i] -= 0.5
		}
	}
	return edges
}

// countBins returns the number of finite values in each bin. A bin includes its lower edge, and the
// last one also its upper edge.
func countBins(values, edges []float64) []int {
	counts, inner := make([]int, len(edges)-1), edges[1:len(edges)-1]
	for _, v := range values {
		if isFinite(v) {
			counts[sort.Search(len(inner), func(i int) bool { return inner[i] > v })]++
		}
	}
	return counts
}

func histogramPath(counts []int, edges []float64, xAxis, yAxis *axis) (p path) {
	for i, n := range counts {
		if n > 0 {
			left, right, bottom := xAxis.pixel(edges[i]), xAxis.pixel(edges[i+1]), yAxis.pixel(0)
			top := min(yAxis.pixel(float64(n)), bottom-1) // a rare value stays visible
			p.add('M', left, bottom)
			p.add('L', left, top)
			p.add('L', right, top)
			p.add('L', right, bottom)
		}
	}
	return p
}
