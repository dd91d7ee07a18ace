// Package kept has the types that the cells of its tests declare too.
package kept

type Force interface{ Apply() int }

type Spring struct{ K int }

func (s Spring) Apply() int { return s.K }

type Drag struct{ C int }

func (d *Drag) Apply() int { return -d.C }

type Series[T any] struct{ Values []T }

type Model struct {
	Forces  []Force
	Heights Series[float32]
	Marks   map[string]*Series[Spring]
	Raw     Series[byte]
}

func (m *Model) Step() int {
	m.Forces = append(m.Forces, Spring{10})
	m.Heights.Values = append(m.Heights.Values, 1)
	m.Marks = map[string]*Series[Spring]{"a": {[]Spring{{1}, {2}}}}
	m.Raw.Values = append(m.Raw.Values, 1)
	return len(m.Heights.Values)
}

func (m *Model) AddDrag() { m.Forces = append(m.Forces, &Drag{1}) }
