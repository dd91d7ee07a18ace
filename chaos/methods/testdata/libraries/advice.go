package model

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/cockroachdb/apd/v3"
	"github.com/emirpasic/gods/maps/treemap"
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/looplab/fsm"
	tidwall "github.com/tidwall/btree"
)

// Each receiver in this file follows the advice that farm gives for the one without "Wrapped" in its name.

type sortedInts struct {
	items *treemap.Map `farm:"binary"`
}

func (s *sortedInts) MarshalBinary() ([]byte, error) {
	plain := map[int]any{}
	s.items.Each(func(key, value any) { plain[key.(int)] = value })
	return json.Marshal(plain)
}

func (s *sortedInts) UnmarshalBinary(b []byte) error {
	var plain map[int]int
	err := json.Unmarshal(b, &plain)
	s.items = treemap.NewWithIntComparator()
	for key, value := range plain {
		s.items.Put(key, value)
	}
	return err
}

type WrappedTreeMap struct{ V sortedInts }

func (m *WrappedTreeMap) Step(i int) string {
	if i == 0 {
		m.V.items = treemap.NewWithIntComparator()
	}
	m.V.items.Put(i, m.V.items.Size())
	return m.V.items.String()
}

// recent has a callback that writes to the wrapper.
type recent struct {
	cache   *lru.Cache[int, int] `farm:"binary"`
	evicted []int
}

func (r *recent) start() {
	r.cache = must(lru.NewWithEvict(2, func(key, _ int) { r.evicted = append(r.evicted, key) }))
}

func (r *recent) MarshalBinary() ([]byte, error) {
	return json.Marshal([][]int{r.cache.Keys(), r.cache.Values(), r.evicted})
}

func (r *recent) UnmarshalBinary(b []byte) error {
	var lists [3][]int
	err := json.Unmarshal(b, &lists)
	r.start()
	for i, key := range lists[0] {
		r.cache.Add(key, lists[1][i])
	}
	r.evicted = lists[2]
	return err
}

type WrappedLRU struct{ V recent }

func (c *WrappedLRU) Step(i int) string {
	if i == 0 {
		c.V.start()
	}
	c.V.cache.Add(i, i)
	return fmt.Sprint(c.V.cache.Keys(), c.V.evicted)
}

type door struct {
	machine *fsm.FSM `farm:"binary"`
	history []string
}

func (d *door) start(history []string) {
	note := func(_ context.Context, e *fsm.Event) { d.history = append(d.history, e.Dst) }
	d.history, d.machine = history, fsm.NewFSM(history[len(history)-1], doorEvents, fsm.Callbacks{"enter_state": note})
}

func (d *door) MarshalBinary() ([]byte, error) { return json.Marshal(d.history) }

func (d *door) UnmarshalBinary(b []byte) error {
	var history []string
	if err := json.Unmarshal(b, &history); err != nil {
		return err
	}
	d.start(history)
	return nil
}

type WrappedMachine struct{ V door }

func (m *WrappedMachine) Step(i int) string {
	if i == 0 {
		m.V.start([]string{"shut"})
	}
	err := m.V.machine.Event(context.Background(), "push")
	return fmt.Sprint(err, m.V.history)
}

type units struct {
	n apd.BigInt `farm:"binary"`
}

func (u *units) MarshalBinary() ([]byte, error) { return u.n.MarshalText() }
func (u *units) UnmarshalBinary(b []byte) error { return u.n.UnmarshalText(b) }

type WrappedBigInt struct{ V units }

func (b *WrappedBigInt) Step(int) string { return b.V.n.Sub(&b.V.n, apd.NewBigInt(500)).String() }

type prices struct {
	items *tidwall.Map[int, int] `farm:"binary"`
}

func (p *prices) MarshalBinary() ([]byte, error) {
	return json.Marshal([][]int{p.items.Keys(), p.items.Values()})
}

func (p *prices) UnmarshalBinary(b []byte) error {
	var lists [2][]int
	err := json.Unmarshal(b, &lists)
	p.items = new(tidwall.Map[int, int])
	for i, key := range lists[0] {
		p.items.Set(key, lists[1][i])
	}
	return err
}

type WrappedSnapshot struct{ V, Before prices }

func (s *WrappedSnapshot) Step(i int) string {
	plain := Snapshot{V: s.V.items}
	result := plain.Step(i)
	s.V.items, s.Before.items = plain.V, plain.Before
	return result
}
