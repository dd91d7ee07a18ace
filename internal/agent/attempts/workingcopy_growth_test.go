package attempts

import "testing"

// measure runs a task whose stateful process has measured some bytes, and has further bytes that it
// has not measured.
func (m *memoryTest) measure(name string, held, unmeasured int64) Report {
	m.t.Helper()
	r := Report{Process: name, Kept: true, Held: held + runtimeBytes, Resident: held + runtimeBytes + unmeasured}
	r.Complete = m.end(m.next(name, false), r, ItemDelta{})
	return r
}

func TestNewVariablesCountWithTheirLaterEncoding(t *testing.T) {
	m := newMemoryTest(t)
	m.runOrdinary("a1", variableOf(5*mib))
	m.wantShortage(m.measure("a1", 30*mib, 0).Complete, "") // maps
	m.wantShortage(m.measure("a1", 59*mib, 0).Complete, "")
	m.wantShortage(m.measure("a1", 61*mib, 0).Complete, "its loops have 46 MiB of variables, but its --memory of 100 MiB")
	m.encode(m.next("a1", true), 20*mib)
	if got := m.workingCopies.all / mib; got != 30 {
		t.Errorf("after the store, the variables count with %d MiB", got)
	}
}

func TestStatefulProcessesCollectOnlyIfUnmeasuredMemoryMayNotFit(t *testing.T) {
	m := newMemoryTest(t)
	want := func(name string, collects bool) {
		t.Helper()
		a := &Attempt{Namespace: m.namespaces[name], storeIntervalPlace: storeIntervalPlace{storeInterval: uint64(name[0])}}
		if got := m.MustCollect(a); got != collects {
			t.Errorf("with %+v, the keeper of %s collects: %v", m.workingCopies.workingCopyBytes, name, got)
		}
	}
	m.runOrdinary("a1", variableOf(mib))
	want("a1", true)
	m.measure("a1", 40*mib, 10*mib)
	m.measure("b1", 20*mib, 4*mib)
	want("a1", false)
	m.wantShortage(m.measure("b1", 20*mib, 6*mib).Complete, "")
	want("a1", true)
	m.measure("a1", 40*mib, 0)
	want("b1", false)
}

// Both loops have 40 % of the offer, but only the one that changes its variables needs much memory
// to store them.
func TestWorkingCopiesLeaveRoomForTheirStore(t *testing.T) {
	for changed, shortage := range map[int]string{mib: "", 39 * mib: "to keep and store 40 MiB of variables, but its --memory is 100 MiB"} {
		m := newMemoryTest(t)
		m.Limits.IsStated = true
		m.runOrdinary("a1", variableOf(changed))
		m.wantShortage(m.keep("a1", 40*mib), shortage)
	}
}

func TestLoopStoresForANamespaceThatWaits(t *testing.T) {
	m := newMemoryTest(t)
	m.keep("a1", 40*mib)
	if m.IsCrowdedByWorkingCopies(40*mib) || !m.IsCrowdedByWorkingCopies(60*mib) {
		t.Errorf("the drafts count with %+v", m.workingCopies.workingCopyBytes)
	}
	m.Awaited = 60 * mib
	m.wantShortage(m.keep("a1", 40*mib), "another namespace waits for 60 MiB of its --memory")
}

func TestStatefulProcessesThatOutgrowAStatedMemoryAreLost(t *testing.T) {
	m := newMemoryTest(t)
	m.Limits.IsStated = true
	m.keep("a1", 10*mib)
	m.keep("a1", 90*mib)
	m.Evict(0)
	m.wantLoss("a1", "its --memory of 100 MiB")
}
