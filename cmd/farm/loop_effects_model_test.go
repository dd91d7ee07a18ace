package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// This file generates plans for the loop of testdata/effects, and computes their results in plain
// Go.

const (
	effectMembers    = 4
	effectSupersteps = 3                 // that can have effects; a fourth one only receives
	lastMember       = effectMembers - 1 // only this member removes itself
	importedRate     = 4711
)

// Each runner has the common effects, and its own ones.
var (
	commonEffects = []string{
		"vote", "outside", "options", "timer", "timer-outside", "id", "same-id", "unique", "job", "third-attempt",
		"panic-resume", "panic-retry-loop", "panic-retry-task", "panic-remove-task",
	}
	methodEffects = []string{"named-timer", "far-timer", "cancel-timer", "request", "declined", "remove", "file"}
	cellEffects   = []string{"checkpoint", "load-checkpoint", "wait"}
	importEffects = []string{"import", "import-member", "import-write"}

	effectsByRunner = map[string][]string{
		"methods": slices.Concat(commonEffects, methodEffects),
		"vm":      slices.Concat(commonEffects, cellEffects, importEffects, []string{"channel"}),
		"yaegi":   slices.Concat(commonEffects, cellEffects),
	}
)

func failsTheLoop(effect string) bool { return effect == "job" || strings.HasPrefix(effect, "panic") }
func needsRetries(effect string) bool {
	return effect == "third-attempt" || effect == "load-checkpoint"
}

// place identifies a call of Act.
type place struct{ round, superstep, member int }

func (p place) String() string { return fmt.Sprintf("%d/%d/%d", p.round, p.superstep, p.member) }

// effectPlan has the effects of a loop. All members vote in its last round.
type effectPlan struct {
	effects map[place]string
	rounds  int
	calls   string // the folder in which methods record their calls, or empty
}

// String returns the plan as the loop reads it.
func (p effectPlan) String() string {
	var entries []string
	for at, effect := range p.effects {
		entries = append(entries, fmt.Sprintf("%s=%s", at, effect))
	}
	slices.Sort(entries)
	if p.calls != "" {
		entries = append(entries, "calls="+p.calls)
	}
	return "," + strings.Join(entries, ",")
}

func (p effectPlan) has(matches func(effect string) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.effects)), matches)
}

func (p effectPlan) hasAny(effects ...string) bool {
	return p.has(func(effect string) bool { return slices.Contains(effects, effect) })
}

// hasEffectUpTo reports whether another effect precedes a place, or belongs to its round.
func (p effectPlan) hasEffectUpTo(at place) bool {
	for other := range p.effects {
		if other != at && other.round <= at.round {
			return true
		}
	}
	return false
}

// plainPlan returns a plan with a single effect.
func plainPlan(effect string, rounds int) effectPlan {
	p := effectPlan{effects: map[place]string{}, rounds: rounds}
	p.add(effect, place{6, 1, 1})
	for member := range effectMembers {
		p.effects[place{rounds, 0, member}] = "last-vote"
	}
	return p
}

// generatePlan returns a plan whose first effect meets rounds that are not stored yet. The other
// effects follow in the same round or later, and one of them repeats the first.
func generatePlan(r *rand.Rand, first string, superstep int, choices []string) effectPlan {
	const others = 5
	begin := 5 + r.IntN(3)
	p := effectPlan{effects: map[place]string{}, rounds: begin + 2 + r.IntN(6)}
	for member := range effectMembers {
		p.effects[place{p.rounds, r.IntN(effectSupersteps), member}] = "last-vote"
	}
	member := r.IntN(effectMembers)
	later := func(member int) place {
		return place{begin + r.IntN(p.rounds-begin+1), r.IntN(effectSupersteps), member}
	}
	p.add(first, place{begin, superstep, member})
	p.add(first, later(member))
	for range r.IntN(others) {
		p.add(choices[r.IntN(len(choices))], later(r.IntN(effectMembers)))
	}
	return p
}

// add moves an effect to a member and a superstep that can have it. It leaves the effect out if the
// manual would then permit several results.
func (p effectPlan) add(effect string, at place) {
	switch effect {
	case "remove":
		at.member = lastMember
	case "named-timer", "request", "declined": // a removal would race with the timer or the reply
		at.member %= lastMember
	case "wait": // later messages would overtake a waiting message
		at.superstep = 0
	case "panic-remove-task", "import-member": // these need a message
		at.superstep = max(at.superstep, 1)
	}
	waker := place{at.round - 1, 0, at.member}
	isTaken := p.effects[at] != "" || (effect == "wait" && p.effects[waker] != "")
	endsTooMuch := at.round == p.rounds && (effect == "remove" || effect == "panic-remove-task")
	if isTaken || endsTooMuch {
		return
	}
	for other, otherEffect := range p.effects {
		if clash(effect, at, otherEffect, other) || clash(otherEffect, other, effect, at) {
			return
		}
	}
	p.effects[at] = effect
	if effect == "wait" {
		p.effects[waker] = "wake"
	}
}

// clash reports whether a plan must not have both effects.
func clash(a string, at place, b string, other place) bool {
	switch {
	case failsTheLoop(a) && failsTheLoop(b): // the test repairs one failure in a round
		return at.round == other.round
	case failsTheLoop(a) && b == "remove": // the test needs the namespace for the repair
		return at.round == other.round || at.round == other.round+1
	case a == "panic-remove-task": // the removed message would have led to the other effect
		return at.round == other.round && other.superstep > at.superstep
	case a == "wait": // a waiting task with imports keeps the timer that wakes it out for a minute
		return slices.Contains(importEffects, b)
	case needsRetries(a): // later tasks overtake a transaction that waits for its retry
		return slices.Contains(importEffects, b)
	}
	return a == "vote" && b == "vote" && at.round == other.round
}

// memberState has the variables of a member that the model knows.
type memberState struct{ hash, tally, afterPart int }

// effectModel is the result of a plan.
type effectModel struct {
	members   [effectMembers]memberState
	notes     []int // of the ledger, in any order
	farTimers [effectMembers]bool
	files     [effectMembers][]string
	calls     []string // the place of each attempt without --retries
	failures  []modelFailure

	plan    effectPlan
	sent    [effectMembers][]modelMessage // by sender
	used    map[string]bool               // IDs and unique keys
	mailbox [effectMembers][]int
	seen    [effectMembers][]int // the hashes of the present round, from its start
}

// modelFailure is a failure of the loop, which the test must repair.
type modelFailure struct {
	place
	effect string
	hashes [effectMembers][]int // before the round, and after each call of the round until the superstep has ended
}

type modelMessage struct {
	from, to, value int
	method          string
}

func runEffectModel(plan effectPlan) *effectModel {
	m := &effectModel{plan: plan, used: map[string]bool{}}
	for round := 1; round <= plan.rounds; round++ {
		for me, member := range m.members {
			m.seen[me] = []int{member.hash}
		}
		for me := range effectMembers {
			m.act(place{round, 0, me}, round)
			m.members[me].afterPart = m.members[me].hash
		}
		for superstep := 1; superstep <= effectSupersteps; superstep++ {
			m.endSuperstep(round, superstep-1)
			m.deliver(round, superstep)
		}
	}
	return m
}

// endSuperstep records what the members can show after a failure in this superstep.
func (m *effectModel) endSuperstep(round, superstep int) {
	for me := range effectMembers {
		at := place{round, superstep, me}
		if effect := m.plan.effects[at]; failsTheLoop(effect) {
			m.failures = append(m.failures, modelFailure{at, effect, m.seen})
		}
	}
}

func (m *effectModel) deliver(round, superstep int) {
	messages := slices.Concat(m.sent[:]...)
	clear(m.sent[:])
	hasRemoved := false
	for _, x := range messages {
		switch {
		case hasRemoved && x.from == lastMember && x.to == lastMember:
		case x.method == "Act":
			at := place{round, superstep, x.to}
			m.act(at, x.value)
			hasRemoved = hasRemoved || m.plan.effects[at] == "remove"
		case x.method == "Ask":
			m.hear(x.to, x.value)
			m.members[x.from].tally += m.members[x.to].hash
		default:
			m.hear(x.to, x.value)
		}
	}
}

func (m *effectModel) hear(me, value int) {
	hash := (m.members[me].hash*48271 + value + 1) % 2147483647
	m.members[me].hash = hash
	m.seen[me] = append(m.seen[me], hash)
}

func (m *effectModel) send(from, to int, method string) {
	m.sent[from] = append(m.sent[from], modelMessage{from: from, to: to, value: m.members[from].hash, method: method})
}

func (m *effectModel) act(at place, value int) {
	me, effect := at.member, m.plan.effects[at]
	next := (me + 1) % effectMembers
	m.calls = append(m.calls, at.String())
	switch effect {
	case "panic-remove-task":
		return
	case "load-checkpoint":
		value += m.members[me].hash + 7
	case "wait":
		value += m.mailbox[me][0]
		m.mailbox[me] = m.mailbox[me][1:]
	case "import":
		value += importedRate
	case "import-member":
		value += m.members[next].afterPart
	}
	if failsTheLoop(effect) {
		m.calls = append(m.calls, at.String())
	}
	m.hear(me, value+me)
	if at.superstep < effectSupersteps-1 {
		m.send(me, next, "Act")
	}
	if other := m.members[me].hash % 8; other < effectMembers {
		m.send(me, other, "Hear")
	}
	m.cause(at, effect)
}

func (m *effectModel) cause(at place, effect string) {
	me := at.member
	hash, lasting := m.members[me].hash, (me+1)%lastMember
	key := fmt.Sprint(effect, me)
	isFirst := !m.used[key]
	m.used[key] = true
	switch effect {
	case "outside", "timer-outside", "import-write":
		m.notes = append(m.notes, hash)
	case "options", "id":
		m.send(me, lasting, "Hear")
	case "unique":
		if isFirst {
			m.send(me, lasting, "Hear")
		}
	case "same-id":
		if isFirst {
			m.notes = append(m.notes, me)
		}
	case "timer", "channel":
		m.members[lasting].tally += hash
	case "named-timer":
		m.members[me].tally += hash
	case "far-timer", "cancel-timer":
		m.farTimers[me] = effect == "far-timer"
	case "request":
		m.send(me, lasting, "Ask")
	case "declined":
		m.members[me].tally++
	case "remove":
		m.members[me], m.farTimers[me] = memberState{}, false
		m.sent[me] = slices.DeleteFunc(m.sent[me], func(x modelMessage) bool { return x.to == me })
	case "file":
		m.files[me] = append(m.files[me], fmt.Sprintf("frame-%d=%d", hash, at.round))
	case "wake":
		m.mailbox[me] = append(m.mailbox[me], hash)
	}
}
