package year

import (
	"math/rand/v2"
	"slices"
)

// model computes what the farm must hold, from the inputs alone.
type model struct {
	random    *rand.Rand
	tracker   tracker
	ledgers   []ledger  // by customer
	open      [][]order // orders whose namespaces exist, by their step
	orders    int       // placed so far
	succeeded int       // tasks
}

func newModel(customers int) *model {
	return &model{random: rand.New(rand.NewPCG(1, 2)), ledgers: make([]ledger, customers)}
}

// mix adds a number to a digest.
func mix(digest uint64, n int) uint64 { return digest*1_000_003 + uint64(n) }

// step polls, lets the oldest orders expire, and returns n new orders.
func (m *model) step(number, n int) []order {
	m.tracker = tracker{Polls: number, Digest: mix(m.tracker.Digest, number)}
	if len(m.open) == orderSteps {
		for _, o := range m.open[0] {
			m.ledgers[o.Customer].Orders++
			m.ledgers[o.Customer].Cents += o.Cents
			m.succeeded++
		}
		m.open = m.open[1:]
	}
	placed := make([]order, n)
	for i := range placed {
		m.orders++
		placed[i] = order{Number: m.orders, Customer: m.random.IntN(len(m.ledgers)), Cents: m.random.IntN(100_000)}
	}
	m.open = append(m.open, placed)
	m.succeeded += 1 + n
	return placed
}

// auditAll audits each customer once.
func (m *model) auditAll() {
	for i := range m.ledgers {
		m.ledgers[i].Audits++
		m.succeeded++
	}
}

func (m *model) openOrders() []order { return slices.Concat(m.open...) }
