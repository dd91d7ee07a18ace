package present

import "fmt"

// MaxBars is the greatest number of labels of a bar chart.
const MaxBars = 40

// TextsOf returns the texts of a list, or of one field in a list of structs. A missing text is
// empty. TextsOf reports false if there is no text, or a value of another kind.
func TextsOf(list []byte, field string) (texts []string, ok bool) {
	if !isList(list) {
		return nil, false
	}
	for _, value := range members(list) {
		if row := value; field != "" {
			value = nil
			for key, member := range members(row) {
				if unquote(key, MaxCellBytes) == field {
					value = member
				}
			}
		}
		switch {
		case value == nil || isNull(value):
			texts = append(texts, "")
		case isString(value):
			texts, ok = append(texts, unquote(value, MaxCellBytes)), true
		default:
			return nil, false
		}
	}
	return texts, ok
}

// BarsOf returns the keys and the numbers of a map, with numeric keys in their order. It reports
// false for any other value.
func BarsOf(object []byte) (labels []string, y []float64, ok bool) {
	if !isObject(object) {
		return nil, nil, isNull(object)
	}
	for key, value := range shownMembers(object) {
		n, isNumber := number(value)
		if !isNumber && !isNull(value) {
			return nil, nil, false
		}
		labels, y = append(labels, unquote(key, MaxCellBytes)), append(y, n)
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

// barLabels draws the labels below the bars. It turns them if one is wider than its bars.
func (d *drawing) barLabels() {
	const maxTurned = 150
	widest := 0.0
	for _, label := range d.Labels {
		widest = max(widest, textWidth(fit(label, maxTurned)))
	}
	turned := widest > d.x.pixel(1)-d.x.pixel(0)
	for i, label := range d.Labels {
		if x := d.x.pixel(float64(i)); turned {
			// The rotation also turns the coordinates: x becomes -y, and y becomes x.
			d.text(-d.y.from-margin, x+fontSize/3, `text-anchor="end" transform="rotate(-90)"`, fit(label, maxTurned))
		} else {
			d.text(x, d.y.from+lineHeight, centered, fit(label, maxTurned))
		}
	}
	if turned {
		d.top += widest - margin
	}
}

// bars returns the bars of the series with index i. The bars of one label stand side by side.
func (d *drawing) bars(i int) (p path) {
	const filled = 0.8 // share of a label's space
	width := filled / float64(len(d.Series))
	for at, y := range d.Series[i].Y {
		if finite(y) {
			start := float64(at) - filled/2 + float64(i)*width
			left, right := d.x.pixel(start), d.x.pixel(start+width)
			p.add('M', left, d.y.pixel(0))
			p.add('L', left, d.y.pixel(y))
			p.add('L', right, d.y.pixel(y))
			p.add('L', right, d.y.pixel(0))
		}
	}
	return p
}
