package program_test

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

var models = builder("kept", "kept")

const (
	forcesOfCell = `type Force interface{ Apply() int }
type Spring struct{ K int }
func (s Spring) Apply() int { return s.K }
Forces := []Force{Spring{1}}`
	totalOfCell  = "func total() (n int) { for _, f := range Forces { n += f.Apply() }; return n }"
	seriesOfCell = `type Series[T any] struct{ Values []T }
func (s Series[T]) Len() int { return len(s.Values) }
Heights := Series[float32]{[]float32{5}}
func count() int { return Heights.Len() }`
)

// model is a namespace in which cells and the methods of Model take turns.
type model struct {
	user
	t    *testing.T
	name string
}

func newModel(t *testing.T, cells ...string) model {
	m := model{use(t, models), t, tasks.NewID()}
	for _, source := range cells {
		m.cell(source, "")
	}
	return m
}

func (m model) cell(source, want string) {
	m.t.Helper()
	info := m.run(tasks.Task{Namespace: m.name, Source: source})
	if info.Err() != nil || (want != "" && string(info.Value) != want) {
		m.t.Fatalf("%s: got %s and %v, want %s", source, info.Value, info.Err(), want)
	}
}

func (m model) try(method string) *tasks.Info {
	task := m.program.Method("Model." + method)
	task.Namespace = m.name
	return m.run(task)
}

// call expects a success with a notice that contains a text, or without a notice.
func (m model) call(method, notice string) {
	m.t.Helper()
	info := m.try(method)
	isNeedless := notice == "" && info.Stderr != ""
	if info.Err() != nil || !strings.Contains(info.Stderr, notice) || isNeedless {
		m.t.Fatalf("%s: printed %q, with the error %v; want %q", method, info.Stderr, info.Err(), notice)
	}
}

func TestMethodKeepsTheTypesOfCells(t *testing.T) {
	tier.Nightly(t)
	m := newModel(t, forcesOfCell, totalOfCell, seriesOfCell)
	m.call("Step", "")
	m.cell(`[]int{total(), count(), Marks["a"].Len(), Raw.Len()}`, "[11,2,2,1]")
	m.cell("Heights.Values = nil; Forces = append(Forces, Spring{100})", "")
	m.call("Step", "")
	m.call("Step", "")
	m.cell("type Drag struct{ C int }; func (d *Drag) Apply() int { return -d.C }", "")
	m.call("AddDrag", "")
	m.cell("[]int{total(), count(), Raw.Len()}", "[130,2,3]")
}

func TestMethodNamesTheInterfaceThatItReplaces(t *testing.T) {
	tier.Nightly(t)
	m := newModel(t, forcesOfCell, totalOfCell)
	m.call("Step", "")
	info := m.try("AddDrag")
	m.expectFailure(info, "compile", "Model turns the interface Force into any")
	if strings.Contains(info.Err().Error(), "farm deploy") {
		t.Errorf("the advice is wrong: %v", info.Err())
	}
	m.cell("func total() (n int) { for _, f := range Forces { if f, ok := f.(interface{ Apply() int }); ok { n += f.Apply() } }; return n }", "")
	m.call("AddDrag", "Model turns the interface Force into any")
	m.cell("[]int{total(), len(Forces)}", "[11,3]")
	m.call("Step", "")
}

func TestMethodNamesTheGenericTypeThatItReplaces(t *testing.T) {
	tier.Nightly(t)
	m := newModel(t, forcesOfCell, "type Series[T any] struct{ Values []float32 }; Heights := Series[float32]{[]float32{5}}")
	m.call("Step", "the type Series_uint8, which has no methods, because the namespace's Series[uint8] cannot hold")
	m.cell("func (s Series_uint8) Len() int { return len(s.Values) }; Raw.Len()", "1")
	m.call("Step", "")
	m.cell("var h Series[float32] = Heights; len(h.Values)", "3")
}

func TestOtherRefusalBlamesNoKeptType(t *testing.T) {
	tier.Nightly(t)
	m := newModel(t, forcesOfCell, totalOfCell, seriesOfCell, "func Marks() {}")
	info := m.try("Step")
	m.expectFailure(info, "compile", "already uses the name of the field Marks")
	if text := info.Err().Error(); strings.Contains(text, "Force") || strings.Contains(text, "Series") {
		t.Errorf("the advice is wrong: %s", text)
	}
}

func TestNarrowGenericTypeCostsNoInterface(t *testing.T) {
	tier.Nightly(t)
	m := newModel(t, forcesOfCell, totalOfCell, "type Series[T ~float32] struct{ Values []T }")
	m.call("Step", "the type Series_uint8, which has no methods")
	m.cell("total()", "11")
}
