package compat

import (
	"strconv"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

const pickyFold = `
func F(n int) int { return n }

var digits int

func Append(n int) int {
	digits = 10*digits + n
	if n == 2 {
		panic("two")
	}
	return digits
}`

// A failing call of a fold costs its batch until every node can divide fold tasks, and then only its own result.
func TestFoldDivisionWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level3)
	jobs := 0
	fold := func(want string) {
		t.Helper()
		jobs++
		name := "fold" + strconv.Itoa(jobs)
		spec := tasks.Map{ID: name, Source: pickyFold, Call: "F", FoldNamespace: name, FoldCall: "Append", Chunk: 3}
		_, err := m.Map(spec, tasks.Values([]int{1, 2, 3, 4, 5, 6})).Submit(m.ctx)
		m.must(err)
		_, err = m.WaitJob(m.ctx, name)
		m.must(err)
		m.expect(name, "digits", want)
	}
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		fold("456")
	}
	m.upgradeAll()
	fold("13456")
	m.compare()
	m.replay()
}
