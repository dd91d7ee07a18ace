package compat

import (
	"fmt"
	"testing"

	"farm/internal/dev/released"
)

// A patch gives the objects of a variable other numbers than a complete encoding does. The nodes, workers and clients of
// the release must read such a variable, and this version must go on with the release's changes.
func TestReleaseReadsPatchedVariables(t *testing.T) {
	needConfinement(t)
	const (
		create = `type Row struct { N int; Next *Row; Words []string }
			rows := map[int]*Row{}
			for i := range 30_000 { rows[i] = &Row{N: i} }
			func sum() (n int) {
				for key, r := range rows { n += key*r.N + len(r.Words); if r.Next != nil { n += r.Next.N } }
				return n
			}`
		change = `rows[-%[1]d] = &Row{1, rows[%[1]d], []string{"a", "b"}}; delete(rows, %[1]d); delete(rows, %[1]d+1)`
	)
	m := startMixed(t, released.Level6)
	m.secure()
	m.lead(oldNode)
	want := 0
	for i := range 30_000 {
		want += i * i
	}
	m.on(newNode, func() {
		_, err := m.Namespace("table").Exec(m.ctx, create)
		m.must(err)
	})
	for round, node := range []int{newNode, oldNode, newNode, oldNode} {
		m.on(node, func() {
			m.expect("table", "sum()", fmt.Sprint(want))
			for _, key := range []int{10 + 100*round, 20 + 100*round} {
				want += 2 - key*key - (key+1)*(key+1)
				m.expect("table", fmt.Sprintf(change, key)+"; sum()", fmt.Sprint(want))
			}
		})
		oldText := m.output(side{"old", m.old, oldNode}, "get", "table", "rows")
		if newText := m.output(side{"new", current, newNode}, "get", "table", "rows"); oldText != newText {
			t.Errorf("round %d: the release prints %d bytes, and this version prints %d other bytes", round, len(oldText), len(newText))
		}
	}
	m.compare()
}
