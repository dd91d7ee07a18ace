package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"

	"farm/internal/work/resources"
)

// ---- the part of the model for requirements ----

func (t *modelTask) asks() bool    { return !t.Requirement.None() || t.Requirement.Duration > 0 }
func (t *modelTask) counted() bool { return len(t.Requirement.Counted) > 0 }

func (m *model) reserves(t *modelTask) bool {
	return slices.ContainsFunc(m.workers, func(w *modelWorker) bool { return m.reserved[w] == t })
}

func (m *model) outlives(w *modelWorker, t *modelTask) bool {
	return t.Requirement.Duration == 0 || w.offers.Ends == 0 || w.offers.Ends-m.now >= t.Requirement.Duration+EndMargin
}

// serves reports whether an empty worker would take a task.
func (m *model) serves(w *modelWorker, t *modelTask) bool {
	return suits(w, t) && !w.capacity.Drain && w.capacity.Slots > 0 && w.offers.Covers(t.Requirement.Amounts) && m.outlives(w, t)
}

// fits reports whether requirements, reservations and the offer let a worker take a task.
func (m *model) fits(w *modelWorker, t *modelTask) bool {
	all := append(m.where(func(o *modelTask) bool { return o.worker == w }), t)
	if r := m.reserved[w]; r != nil && (!r.counted() || t.counted()) {
		return false
	} else if r != nil {
		all = append(all, r)
	}
	if !slices.ContainsFunc(all, (*modelTask).asks) {
		return true
	}
	share, slots := resources.Share(w.offers.Amounts, int(w.capacity.Slots)), map[uint64]bool{}
	var used resources.Capacity
	n, counted := uint32(0), map[string]uint32{}
	for _, o := range all {
		if o.booked() && slots[o.slot] {
			continue
		}
		slots[o.slot] = slots[o.slot] || o.booked()
		n++
		used.CPU += cmp.Or(int64(o.Requirement.CPUs)*resources.WholeCPU, share.CPU)
		used.Memory += cmp.Or(o.Requirement.Memory, share.Memory)
		for name := range t.Requirement.Counted {
			counted[name] += o.Requirement.Counted[name]
		}
	}
	return n <= w.capacity.Slots && used.CPU <= int64(w.offers.CPUs)*resources.WholeCPU && used.Memory <= w.offers.Memory &&
		w.offers.Covers(resources.Amounts{Counted: counted}) && m.outlives(w, t)
}

func (m *model) busy(w *modelWorker) (b Busy) {
	for _, t := range m.where(func(t *modelTask) bool { return t.worker == w }) {
		b.All = max(b.All, t.until)
		if t.counted() {
			b.Counted = max(b.Counted, t.until)
		}
	}
	return b
}

// toReserve returns the worker that a task without a worker would reserve, or nil.
func (m *model) toReserve(t *modelTask) (best *modelWorker) {
	takers, reserved := 0, 0
	until := func(w *modelWorker) int64 {
		if t.counted() {
			return m.busy(w).Counted
		}
		return m.busy(w).All
	}
	for _, w := range m.workers {
		r := m.reserved[w]
		if r != nil && r.queue() == t.queue() && r.JobLimit == t.JobLimit && r.Turns.OfOwner == t.Turns.OfOwner && slices.Equal(r.Needs, t.Needs) && r.Requirement.Key() == t.Requirement.Key() {
			return nil
		}
		if suits(w, t) && !w.capacity.Drain && w.capacity.Slots > 0 {
			takers++
		}
		if r != nil && suits(w, t) && r.counted() == t.counted() {
			reserved++
		}
		if r == nil && m.serves(w, t) && (best == nil || until(w) < until(best)) {
			best = w
		}
	}
	if !t.asks() || reserved >= max(1, takers/2) {
		return nil
	}
	return best
}

// wanted reports whether a candidate with a requirement could use a worker.
func (m *model) wanted(w *modelWorker) bool {
	return slices.ContainsFunc(m.tasks, func(t *modelTask) bool { return t.candidate && t.asks() && m.obstacle(t) == NoWorker && m.serves(w, t) })
}

// nextUnserved returns the next time at which a task loses its last worker, or 0.
func (m *model) nextUnserved() (at int64) {
	for _, t := range m.where(func(t *modelTask) bool { return t.Requirement.Duration > 0 }) {
		end := int64(0)
		for _, w := range m.workers {
			if m.serves(w, t) {
				end = max(end, cmp.Or(w.offers.Ends, math.MaxInt64))
			}
		}
		if end > 0 && end < math.MaxInt64 {
			end -= t.Requirement.Duration + EndMargin - 1
			at = min(cmp.Or(at, end), end)
		}
	}
	return at
}

func (d *driver) drawAmounts(most uint32) resources.Amounts {
	a := resources.Amounts{CPUs: d.rnd.Uint32N(most + 1), Memory: int64(d.rnd.Uint32N(2*most+1)) * resources.GiB / 2}
	if d.one(3) {
		a.Counted = map[string]uint32{pick(d, []string{"gpu", "gpu", "disk"}): 1 + d.rnd.Uint32N(2)}
	}
	return a
}

func (d *driver) drawRequirement() Requirement {
	return Requirement{d.drawAmounts(2), d.rnd.Int64N(4) / 2 * 5 * second}
}

func (d *driver) drawOffer(w *modelWorker) {
	w.offers = (Offer{Amounts: d.drawAmounts(5)})
	if d.one(3) {
		w.offers.Ends = d.now + 1 + d.rnd.Int64N(20*second)
	}
	d.p.SetOffer(&w.Worker, w.offers)
}

// drawEnd chooses the expected end of a task that the model has just booked.
func (d *driver) drawEnd(t *modelTask) {
	t.until = d.now + (1+d.rnd.Int64N(3))*second
	t.worker.Busy = d.busy(t.worker)
}

// followReservation checks the reservation that Take has made for a task, and adds it to the model.
func (d *driver) followReservation(t *modelTask) error {
	got, want := d.p.reservations[len(d.p.reservations)-1].worker, d.toReserve(t)
	if got.Owner != want || !slices.Contains(d.next(d.fair, d.exact), t) {
		return fmt.Errorf("task %d reserves %s out of turn, or instead of %+v", t.order, got.ID, want)
	}
	if d.reserved == nil {
		d.reserved = map[*modelWorker]*modelTask{}
	}
	d.reserved[want] = t
	return nil
}

// checkRequirements checks the indexes, and that nothing remains of a round or of requirements
// without tasks.
func checkRequirements(p *Placement) error {
	subqueues := map[*requirement]int{}
	for at := range p.subqueues {
		subqueues[at.requirement]++
	}
	keyed := map[*requirement]bool{}
	for at := range p.buckets {
		if at.key != nil && at.subqueue.requirement != nil {
			keyed[at.subqueue.requirement] = true
		}
	}
	if p.Requirements(true) != len(keyed) {
		return fmt.Errorf("tasks with keys have %d requests, counted %d", len(keyed), p.Requirements(true))
	}
	for _, r := range p.requirements {
		if r.subqueueCount == 0 || r.subqueueCount != subqueues[r] {
			return fmt.Errorf("the request %v has %d subqueues, counted %d", r.Requirement, subqueues[r], r.subqueueCount)
		}
	}
	for i, g := range p.groups {
		if len(p.reservations) > 0 || g.reservedWorkers != [numClasses]int{} {
			return fmt.Errorf("group %d has the reservations %v after the round", i, g.reservedWorkers)
		}
		if kept := g.index; kept != nil {
			g.index = nil
			fresh := g.openIndex()
			g.index = kept
			if !slices.Equal(kept.nodes, fresh.nodes) {
				return fmt.Errorf("the index of group %d is outdated", i)
			}
		}
	}
	return nil
}

// ---- other tests ----

func TestReservationsAreFew(t *testing.T) {
	p := New(newMemoryStore())
	p.SetExact()
	for i := range 100 {
		p.SetOffer(addWorker(p, fmt.Sprint("w", i), Capacity{Slots: 2}), Offer{Amounts: resources.Amounts{CPUs: 2, Memory: resources.TiB}})
		addTask(p, uint64(i), Demand{})
		start(p, Preference{})
	}
	p.UpdateServed()
	for i := range 100 {
		addTask(p, uint64(100+i), Demand{Requirement: Requirement{Amounts: resources.Amounts{CPUs: 2, Memory: int64(1+i) * resources.GiB}}})
		addTask(p, uint64(200+i), Demand{})
	}
	started := 0
	for start(p, Preference{}) != nil {
		started++
	}
	if started != 100-maxReservations {
		t.Errorf("%d small tasks start behind the large ones", started)
	}
}

// The index of a group goes away when no requirement uses it.
func TestUnusedIndexIsDropped(t *testing.T) {
	p := New(newMemoryStore())
	w := addWorker(p, "w", Capacity{Slots: 1})
	x := addTask(p, 1, Demand{Requirement: Requirement{Duration: second}})
	p.Release(*start(p, Preference{}), 0)
	p.Leave(x)
	for range minUnusedUpdates + 1 {
		p.SetCapacity(w, Capacity{Slots: 1})
	}
	if p.groups[0].index != nil {
		t.Error("the index is still there")
	}
}
