// Package mix has a loop whose state depends on the order of all its messages. The type mixModel in
// loop_order_e2e_test.go computes the same without a farm.
package mix

import (
	"fmt"
	"time"

	"farm"
)

// Mix is a member of the loop, or the namespace outside its group.
type Mix struct {
	Hash, Last, BadRound, SlowRound int
}

func (m *Mix) Begin(seedAndLast []int) {
	_, me := farm.Group()
	m.Hash, m.Last = seedAndLast[0]+me, seedAndLast[1]
}

func (m *Mix) Round() int {
	m.act(0)
	return m.Hash
}

func (m *Mix) Take(value, wave int, ballast []byte) {
	m.Hear(value + len(ballast))
	m.act(wave)
}

func (m *Mix) Hear(value int) { m.Hash = (m.Hash*48271 + value + 1) % 2147483647 }

func (m *Mix) roll(sides int) int {
	m.Hear(0)
	return m.Hash % sides
}

// act sends one message to the neighbour, so that each member has a call in each wave, and others at random.
func (m *Mix) act(wave int) {
	names, me := farm.Group()
	round := farm.Round()
	if wave == 4 {
		return
	}
	if wave == 3 && round == m.BadRound {
		panic("broken")
	}
	if wave == 2 && round == m.SlowRound {
		m.SlowRound = 0
		time.Sleep(5500 * time.Millisecond)
	}
	if m.roll(8) == 0 {
		fmt.Println(round, wave, me, m.Hash)
	}
	if round%4 == 0 && round/4%4 == wave && m.roll(2) == 0 {
		m.surprise(round/16%3, wave, names[m.roll(len(names))], names[0]+"-outside")
	}
	if wave == 3 {
		if round >= m.Last {
			farm.VoteToStop()
		}
		return
	}
	farm.To(names[(me+1)%len(names)]).Send((*Mix).Take, m.Hash, wave+1, []byte{})
	if m.roll(3) == 0 {
		farm.To(names[m.roll(len(names))]).Send((*Mix).Take, m.Hash, wave+1, []byte{})
	}
}

// surprise does something that only the log can continue.
func (m *Mix) surprise(kind, wave int, member, outside string) {
	if kind == 0 {
		farm.To(member).With(farm.Task{Timeout: time.Hour}).Send((*Mix).Take, m.Hash, wave+1, []byte{})
		return
	}
	farm.To(outside).Send((*Mix).Hear, m.Hash)
	if kind == 2 { // the report of the sprint must attach this argument
		farm.To(member).Send((*Mix).Take, m.Hash, 4, make([]byte, 1200<<10))
	}
}
