package compat

import (
	"fmt"
	"testing"

	"farm/internal/dev/released"
	"farm/tasks"
)

const slowFold = `
import "time"

func F(n int) int {
	if n == 400 {
		time.Sleep(700 * time.Millisecond)
	}
	return n
}

var next int

func Follow(n int) {
	if n == next {
		next++
	}
}`

// A slow batch runs to its end until every node can shorten its task. The fold gets the same results in both cases.
func TestYieldsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	m := startMixed(t, released.Level8)
	inputs := make([]int, 500)
	for i := range inputs {
		inputs[i] = i
	}
	run := func(name string, yields bool) {
		t.Helper()
		spec := tasks.Map{ID: name, Source: slowFold, Call: "F", FoldNamespace: name, FoldCall: "Follow"}
		_, err := m.Map(spec, tasks.Values(inputs)).Submit(m.ctx)
		m.must(err)
		_, err = m.WaitJob(m.ctx, name)
		m.must(err)
		m.expect(name, "next", "500")
		// The later batches of a detached map begin at even positions.
		if _, err := m.Get(m.ctx, name+".401"); (err == nil) != yields {
			t.Errorf("job %s: the look-up of the task after the slow input returns %v", name, err)
		}
	}
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		run(fmt.Sprint("mixed", leader), false)
	}
	m.upgradeAll()
	run("upgraded", true)
	m.compare()
	m.replay()
}
