package slurm

import "testing"

func TestMachines(t *testing.T) {
	var m Machines
	fail := func(node, task string, hasRetry, wantLeave bool, wantAcquitted string) {
		t.Helper()
		if leave, acquitted := m.Failed(node, task, hasRetry); leave != wantLeave || acquitted != wantAcquitted {
			t.Errorf("after %s on %s: leave is %t, and %q is acquitted", task, node, leave, acquitted)
		}
	}
	fail("a", "bad", true, true, "")
	fail("b", "bad", true, false, "a")
	for _, task := range []string{"1", "2", "3"} { // the job itself may be wrong
		fail("c", task, false, false, "")
	}
	m.Succeeded("a")
	fail("c", "4", false, true, "")
	fail("a", "5", true, false, "")
	fail("a", "6", true, false, "")
	fail("a", "7", true, true, "")
}
