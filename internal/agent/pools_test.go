package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// inPool assigns a task in a new namespace of the same name.
func inPool(task, pool string, slots uint32) *api.Instruction {
	i := assign(task, "")
	a := i.GetAssign()
	a.Namespace, a.Load = task, &api.Load{}
	a.Pool, a.Slots = pool, slots
	return i
}

func TestPoolsHaveTheirOwnSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.ReturnAfter = time.Second })
		s := r.run(r.manual(kinds.Cell))
		s.say(inPool("a1", "a", 2), inPool("a2", "a", 2), inPool("a3", "a", 2), inPool("a4", "a", 2), inPool("b1", "b", 1))
		r.expect("start a1 as cell", "start a2 as cell", "start b1 as cell")
		s.say(assign("plain", ""), void("a1"))
		r.expect("discard a1", "start plain as cell")
		r.finish("plain")
		r.expectNothing()
		r.finish("a1")
		r.expect("start a3 as cell")
		r.tick(time.Now().Add(2 * time.Second))
		s.awaitReturns("a4")
	})
}

func TestNamespaceLeavesTheQueueOfAFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.CacheBytes = 1 << 20 })
		s := r.run(r.manual(kinds.Cell))
		s.say(inPool("a1", "a", 1), inPool("a2", "a", 1))
		r.expect("start a1 as cell")
		cell := assign("look", "")
		cell.GetAssign().Namespace = "a2"
		s.say(void("a2"), cell)
		r.expect("start look as cell")
		r.finish("a1")
		r.expectNothing()
	})
}
