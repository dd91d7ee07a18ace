package present

import "fmt"

// This file has the bar chart: it reads labels and heights from JSON, and draws them.

// MaxBars is the greatest number of labels of a bar chart.
const MaxBars = 40

// TextsOf returns the texts of a list, or of one field in a list of structs. A missing text is
// empty. TextsOf reports false if there is no text, or a value of another kind.
func TextsOf(list []byte, field string) (texts []string, ok bool) {
	if !isList(list) {
		return nil, false
	}
	for _, value := range members(list) {
		if field != "" {
			value = fieldOf(value, field)
		}
		switch {
		case value == nil || isNull(value):
			texts = append(texts, "")
		case isString(value):
			texts = append(texts, unquote(value, MaxCellBytes))
			ok = true
		default:
			return nil, false
		}
	}
	return texts, ok
}

// fieldOf returns the value of the last member of an object that has the name, or nil.
func fieldOf(object []byte, name string) (value []byte) {
	for key, member := range members(object) {
		if unquote(key, MaxCellBytes) == name {
			value = member
		}
	}
	return value
}

// BarsOf returns the keys and the numbers of a map, with numeric keys in their order. null
// counts as an empty map. BarsOf reports false for any other value.
func BarsOf(object []byte) (labels []string, y []float64, ok bool) {
	if !isObject(object) {
		return nil, nil, isNull(object)
	}
	for key, value := range shownMembers(object) {
		n, isNumber := parseNumber(value)
		if !isNumber && !isNull(value) {
			return nil, nil, false
		}
		labels = append(labels, unquote(key, MaxCellBytes))
		y = append(y, n)
	}
	return labels, y, true
}

// KeysOf returns the keys of an object, in the order of its JSON.
func KeysOf(object []byte) (keys []string) {
	for key := range members(object) {
		keys = append(keys, unquote(key, MaxCellBytes))
	}
	return keys
}

func (c Chart) checkBars() error {
	if len(c.Labels) > MaxBars {
		return fmt.Errorf("the chart has %s; the limit is %d", Plural(len(c.Labels), "label"), MaxBars)
	}
	for _, s := range c.Series {
		if len(s.Y) != len(c.Labels) {
			return fmt.Errorf("series %q has %s for %s; the numbers must be equal", Clip(s.Name, MaxCellBytes), Plural(len(s.Y), "value"), Plural(len(c.Labels), "label"))
		}
	}
	return nil
}

// drawBarLabels draws the labels below the bars. It rotates them if one is wider than its bars.
func (d *drawing) drawBarLabels() {
	const maxLabelWidth = 150
	widest := 0.0
	for _, label := range d.Labels {
		widest = max(widest, textWidth(fitWidth(label, maxLabelWidth)))
	}
	rotated := widest > d.xAxis.pixel(1)-d.xAxis.pixel(0)
	for i, label := range d.Labels {
		x := d.xAxis.pixel(float64(i))
		if rotated {
			// The rotation also turns the coordinates: x becomes -y, and y becomes x.
			d.drawText(-d.yAxis.lowPixel-margin, x+fontSize/3, `text-anchor="end" transform="rotate(-90)"`, fitWidth(label, maxLabelWidth))
		} else {
			d.drawText(x, d.yAxis.lowPixel+lineHeight, centered, fitWidth(label, maxLabelWidth))
		}
	}
	if rotated {
		d.nextY += widest - margin
	}
}

// barsPath returns the bars of the series with index i. The bars of one label stand side by side.
func (d *drawing) barsPath(i int) (p path) {
	const filled = 0.8 // share of a label's space
	width := filled / float64(len(d.Series))
	for position, y := range d.Series[i].Y {
		if isFinite(y) {
			start := float64(position) - filled/2 + float64(i)*width
			left, right := d.xAxis.pixel(start), d.xAxis.pixel(start+width)
			p.add('M', left, d.yAxis.pixel(0))
			p.add('L', left, d.yAxis.pixel(y))
			p.add('L', right, d.yAxis.pixel(y))
			p.add('L', right, d.yAxis.pixel(0))
		}
	}
	return p
}
