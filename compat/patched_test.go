package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

// A patch gives the objects of a variable other numbers than a complete encoding does. A worker of the release that joins
// later must read such a variable, like a client of the release. This version must go on with the release's changes.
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
		change = `rows[-%[1]d] = &Row{1, rows[%[1]d], []string{"a", "b"}}; delete(rows, %[1]d); delete(rows, %[1]d+1); sum()`
	)
	m := startMixed(t, released.Level6)
	m.secure()
	m.upgradeAll()
	m.writeWorkFiles()
	oldSide, newSide := side{"old", m.old, oldNode}, side{"new", current, newNode}
	m.join(newSide)
	want := 0
	for i := range 30_000 {
		want += i * i
	}
	expect := func(worker side, source string) {
		t.Helper()
		if got := m.runOn(worker, tasks.Task{Namespace: "table", Source: source}).Value; string(got) != fmt.Sprint(want) {
			t.Errorf("%s is %s on the %s worker, want %d", source, got, worker.name, want)
		}
	}
	changeRows := func(worker side, keys ...int) {
		t.Helper()
		for _, key := range keys {
			want += 2 - key*key - (key+1)*(key+1)
			expect(worker, fmt.Sprintf(change, key))
		}
		oldText, newText := m.output(oldSide, "get", "table", "rows"), m.output(newSide, "get", "table", "rows")
		if oldText != newText {
			t.Errorf("the release prints %d bytes, and this version prints %d other bytes", len(oldText), len(newText))
		}
	}
	expect(newSide, create+"\nsum()")
	changeRows(newSide, 10, 20)
	m.join(oldSide)
	before := m.versionOf("table")
	expect(oldSide, "sum()")
	if m.versionOf("table") == before {
		t.Error("the release has not written the variable again, so no patch has given other numbers to its objects")
	}
	changeRows(oldSide, 110, 120)
	changeRows(newSide, 210, 220)
	m.compare()
}

const tablePackage = `package table

type Row struct{ N int }

type Table struct{ Rows map[int]*Row }

func (t *Table) Fill() {
	t.Rows = map[int]*Row{}
	for i := range 10_000 {
		t.Rows[i] = &Row{i}
	}
}

func (t *Table) Insert() { t.Rows[-len(t.Rows)] = &Row{} }
`

// The release compares an item with a complete encoding. After a patch with other numbers, it would refuse a checkpoint,
// and take a read for a write.
func TestReleaseSeesNoChangeInGrownVariables(t *testing.T) {
	needConfinement(t)
	m := startMixed(t, released.Level6)
	m.secure()
	m.writeWorkFiles()
	oldSide, newSide := side{"old", m.old, oldNode}, side{"new", current, newNode}
	m.join(oldSide)
	m.join(newSide)
	dir := t.TempDir()
	m.must(os.WriteFile(filepath.Join(dir, "table.go"), []byte(tablePackage), 0o600))
	program, err := m.Build(m.ctx, dir, tasks.BuildOptions{})
	m.must(err)
	fill, method := program.Method("Table.Fill"), program.Method("Table.Insert")
	fill.Namespace, method.Namespace = "t", "t"
	m.runOn(newSide, fill)
	inserts := map[string]tasks.Task{
		"method":      method,
		"cell":        {Namespace: "t", Source: "Rows[-len(Rows)] = &Row{}"},
		"transaction": {Source: `import "ns/t"; t.Rows[-len(t.Rows)] = &t.Row{}`},
	}
	reads := map[string]tasks.Task{
		"namespace": {Namespace: "t", Source: `fmt.Sprint(Rows[7].N, farm.SaveCheckpoint(1))`},
		"import":    {Source: `import ("farm"; "fmt"; "ns/t"); fmt.Sprint(t.Rows[7].N, farm.SaveCheckpoint(1))`},
	}
	m.runOn(oldSide, tasks.Task{Namespace: "t", Source: `import ("farm"; "fmt")`})
	check := func(stage string) {
		for writer, insert := range inserts {
			for reader, read := range reads {
				m.runOn(newSide, insert)
				before := m.versionOf("t")
				if got := m.runOn(oldSide, read).Value; string(got) != `"7 <nil>"` {
					t.Errorf("%s: after the insert of a %s, a checkpoint beside the %s gives %s", stage, writer, reader, got)
				}
				if m.versionOf("t") != before {
					t.Errorf("%s: after the insert of a %s, a read changes the %s", stage, writer, reader)
				}
			}
		}
	}
	m.lead(oldNode)
	check("with an old leader")
	m.upgradeAll()
	check("after the upgrade of the nodes")
	m.compare()
}

// runOn runs a task on the worker machine of a side.
func (m *mixed) runOn(worker side, task tasks.Task) *tasks.Info {
	m.t.Helper()
	task.Labels = map[string]string{"side": worker.name}
	info, err := m.Run(m.ctx, task)
	m.must(err)
	return info
}

func (m *mixed) versionOf(namespace string) uint64 {
	m.t.Helper()
	info, err := m.Namespace(namespace).Show(m.ctx)
	m.must(err)
	return info.Version
}
