package scheduler_test

import (
	"slices"
	"strings"
)

// dice is a source of choices. Each choice is a hash of its name, and not the next number of a
// sequence. So an action chooses alike at two levels, and after other actions were left out.
type dice uint64

// with returns independent dice.
func (d dice) with(name string) dice {
	x := uint64(d)*0x9e3779b97f4a7c15 + 1
	for i := range len(name) {
		x = (x ^ uint64(name[i])) * 0x100000001b3
	}
	x = (x ^ x>>31) * 0xbf58476d1ce4e5b9
	return dice(x ^ x>>29)
}

// nth returns independent dice for each turn of a loop.
func (d dice) nth(i int) dice { return (d + dice(i)).with("nth") }

// roll returns a number from 0 to n-1.
func (d dice) roll(name string, n int) int { return int(d.with(name) % dice(n)) }

func oneOf[T any](h *history, name string, list ...T) T { return list[h.roll(name, len(list))] }

// pick returns one of the IDs, or "". Further IDs in the list seldom change the choice.
func (d dice) pick(name string, ids []string) (chosen string) {
	var best dice
	for _, id := range ids {
		if rank := d.with(name).with(stableID(id)); rank >= best {
			chosen, best = id, rank
		}
	}
	return chosen
}

// stableID removes the serial number from the ID of a loop's task, as in "l/r1-0-5z/2". That number
// depends on all earlier tasks. So does the one in "a/r19/2", a subtask of a reused ID, and the one
// in "l/s5z-0", the store of an interval.
func stableID(id string) string {
	if loop, store, isStore := strings.Cut(id, "/s"); isStore {
		_, position, _ := strings.Cut(store, "-")
		return loop + "/s-" + position
	}
	if loop, rest, opensFastPath := strings.Cut(id, "/o"); opensFastPath {
		return strings.Replace(stableID(loop+"/r"+rest), "/r", "/o", 1)
	}
	loop, rest, _ := strings.Cut(id, "/r")
	part, message, _ := strings.Cut(rest, "/")
	serial := strings.LastIndex(part, "-")
	if serial < 0 && message != "" {
		return loop + "/r/" + message
	}
	if serial < 0 {
		return id
	}
	return strings.TrimSuffix(loop+"/r"+part[:serial]+"/"+message, "/")
}

// using calls a function with other dice.
func (h *history) using(d dice, do func()) {
	outer := h.dice
	h.dice = d
	do()
	h.dice = outer
}

// repeat calls a function n times, each time with other dice.
func (h *history) repeat(n int, do func()) {
	for i := range n {
		h.using(h.nth(i), do)
	}
}

// uses reports whether an action uses a feature. That happens once in so many times, if the plan
// has the feature at all.
func (h *history) uses(feature string, odds int) bool {
	if odds > 2 && slices.Contains(h.plan.subject.frequent, feature) {
		odds = 2
	}
	if h.roll(feature, odds) != 0 || !h.plan.has(feature) {
		return false
	}
	h.noteEffect(feature, false)
	if !slices.Contains(h.used, feature) {
		h.used = append(h.used, feature)
	}
	return true
}

// happens is like uses for a feature that is no part of a command, such as the death of a client.
func (h *history) happens(feature string, odds int) bool {
	isUsed := h.uses(feature, odds)
	if isUsed {
		h.noteEffect(feature, true)
	}
	return isUsed
}

func (h *history) noteEffect(name string, took bool) {
	h.tookEffect[name] = h.tookEffect[name] || took
}
