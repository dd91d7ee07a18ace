// Package effects has a loop whose state depends on the order of all its messages, and whose
// argument "plan" says which calls have which effects. The type effectModel in
// loop_effects_model_test.go computes the same without a farm. This file also runs as a cell,
// together with only.cell instead of methods.go.
package effects

import (
	"farm"
	"fmt"
	"strings"
	"time"
)

// Member is a member of the loop, or the ledger outside its group.
type Member struct {
	Hash      int   // of the calls whose order the manual defines
	Trace     int   // of these calls and the replies
	Tally     int   // the sum of what arrives in any order
	AfterPart int   // Hash after the newest part
	Mended    int   // the round in which the planned failure is repaired
	Notes     []int // what the ledger has received
}

func (m *Member) Round() int {
	m.Act(farm.Arg("plan"), 0, farm.Round())
	m.AfterPart = m.Hash
	return m.Hash
}

// Act runs once in each member and wave, because each member passes it on to its neighbour.
func (m *Member) Act(plan string, wave, value int) {
	names, me := farm.Group()
	place := fmt.Sprintf("%d/%d/%d", farm.Round(), wave, me)
	effect := lookUp(plan, place)
	value += m.prepare(plan, place)
	if strings.HasPrefix(effect, "panic") && m.Mended != farm.Round() {
		panic("broken at " + place)
	}
	if effect == "third-attempt" && farm.Attempt() < 3 {
		panic("too early")
	}
	m.Hear(value + me)
	if wave < 2 {
		farm.Send(names[(me+1)%len(names)], "Member.Act", plan, wave+1, m.Hash)
	}
	if other := m.Hash % 8; other < len(names) {
		farm.Send(names[other], "Member.Hear", m.Hash)
	}
	m.cause(effect, names, me)
}

func lookUp(plan, key string) string {
	_, rest, _ := strings.Cut(plan, ","+key+"=")
	value, _, _ := strings.Cut(rest, ",")
	return value
}

func (m *Member) Hear(value int) {
	m.Hash = (m.Hash*48271 + value + 1) % 2147483647
	m.Trace = (m.Trace*16807 + value + 1) % 2147483647
}

func (m *Member) Add(value int)  { m.Tally += value }
func (m *Member) Note(value int) { m.Notes = append(m.Notes, value) }

func (m *Member) cause(effect string, names []string, me int) {
	ledger := names[0] + "-ledger"
	lasting := names[(me+1)%(len(names)-1)] // only the last member removes itself
	switch effect {
	case "vote", "last-vote":
		farm.VoteToStop()
	case "outside":
		farm.Send(ledger, "Member.Note", m.Hash)
	case "options":
		m.post(lasting, "Hear", m.Hash, farm.Task{Timeout: time.Hour})
	case "timer":
		m.post(lasting, "Add", m.Hash, farm.Task{Delay: 20 * time.Millisecond})
	case "timer-outside":
		m.post(ledger, "Note", m.Hash, farm.Task{Delay: 20 * time.Millisecond})
	case "id":
		m.post(lasting, "Hear", m.Hash, farm.Task{ID: fmt.Sprint(names[me], "-", m.Hash)})
	case "same-id":
		m.post(ledger, "Note", me, farm.Task{ID: names[me] + "-once"})
	case "unique":
		m.post(lasting, "Hear", m.Hash, farm.Task{Unique: farm.Unique{Key: names[me], For: time.Hour}})
	case "job": // fails, because the tasks of a loop belong to no job
		if m.Mended != farm.Round() {
			farm.Submit(farm.Task{Source: "0", InJob: true})
		}
	default:
		m.causeOwn(effect, names[me], lasting)
	}
}
