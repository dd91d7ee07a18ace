package attempts

import "testing"

// measure runs a task whose keeper has measured some bytes, and has further bytes that it has not measured.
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
	if got := m.drafts.all / mib; got != 30 {
		t.Errorf("after the store, the variables count with %d MiB", got)
	}
}

func TestKeepersCollectOnlyIfUnmeasuredMemoryMayNotFit(t *testing.T) {
	m := newMemoryTest(t)
	want := func(name string, collects bool) {
		t.Helper()
		a := &Attempt{Namespace: m.namespaces[name], stretchPlace: stretchPlace{stretch: uint64(name[0])}}
		if got := m.MustCollect(a); got != collects {
			t.Errorf("with %+v, the keeper of %s collects: %v", m.drafts.draftBytes, name, got)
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

func TestStoresTakeTurnsWhenTheOfferIsNearlyFull(t *testing.T) {
	for bytes, isParallel := range map[int64]bool{15 * mib: true, 20 * mib: false} {
		m := newMemoryTest(t)
		m.Evict(100 * mib)
		m.keep("a1", bytes)
		m.keep("a2", bytes)
		m.next("a1", true)
		if got := m.next("a2", true) != nil; got != isParallel {
			t.Errorf("two stores of %d MiB run together: %v", bytes/mib, got)
		}
	}
}
