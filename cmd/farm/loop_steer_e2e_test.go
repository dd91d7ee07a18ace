package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// coinCell passes coins around a ring, and notes the rounds in which it sees another rate.
const coinCell = `import "farm"; coins, rate, last := 100, 0, 0; var seen []int; func Take(n int) { coins += n }
func turn() {
	names, me := farm.Group()
	if rate != last { last = rate; seen = append(seen, farm.Round()) }
	coins -= 10
	farm.Send(names[(me+1)%len(names)], "Take", 10)
}`

func TestSteeringOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	t.Run("ordinary rounds", func(t *testing.T) { loopFarm{t, dir}.isSteered("each", "1ms") })
	t.Run("stretches", func(t *testing.T) { loopFarm{t, dir}.isSteered("rare", "1h") })
	t.Run("client leaves", func(t *testing.T) { loopFarm{t, dir}.getsTheSetOfAClientThatHasLeft() })
}

// A new variable needs no second try, although the round changes each member.
func (f loopFarm) getsTheSetOfAClientThatHasLeft() {
	const group = "left{0..4}"
	f.quiet("exec", group, "n := 0")
	f.quiet("queue", "pause", "left")
	f.quiet("exec", "--detach", "--id", "left", "--queue", "left", "--rounds", "2", group, "n++")
	hasLeftItsSets := func(timeout string) bool {
		return strings.Contains(runProcess(f.T, f.dir, "", "set", "--timeout", timeout, group, "fresh", "7").err, "still gets the change")
	}
	if !slices.ContainsFunc([]string{"1s", "5s", "30s"}, hasLeftItsSets) {
		f.Fatal("no command has ended while its sets waited for the round")
	}
	f.quiet("queue", "resume", "left")
	f.want(0, "", "has ended", "task", "wait", "left")
	f.want(0, inEach("left", 7), "", "get", group, "fresh")
}

// quiet returns the output of a command that must succeed without a warning.
func (f loopFarm) quiet(args ...string) string {
	f.Helper()
	r := runProcess(f.T, f.dir, "", args...)
	if r.code != 0 || strings.Contains(r.err, "warning") {
		f.Fatalf("%q: got %+v", args, r)
	}
	return r.out
}

func (f loopFarm) isSteered(id, interval string) {
	group := id + "{0..4}"
	wantAllCoins := func() {
		sum := 0
		for _, field := range strings.Fields(f.quiet("get", "-o", "{{.value}}", group, "coins")) {
			coins, _ := strconv.Atoi(field)
			sum += coins
		}
		if sum != 500 {
			f.Errorf("the group shows %d of 500 coins", sum)
		}
	}
	f.quiet("exec", group, coinCell)
	f.quiet("exec", "--detach", "--id", id, "--rounds", "1000000000", "--store-every", interval, group, "turn()")
	for rate := 1; rate <= 3; rate++ {
		wantAllCoins()
		f.quiet("set", group, "rate", fmt.Sprint(rate))
		f.want(0, inEach(id, rate), "", "get", group, "rate")
	}
	f.quiet("exec", "--id", id+"-up", group, "rate = 9")
	f.quiet("set", group, "fresh", "7")
	f.want(0, inEach(id, 7), "", "get", group, "fresh")
	f.want(4, "", "loop "+id+" runs in namespace", "ns", "restore", "--version", "1", id+"0")
	f.want(4, "", "loop "+id+" runs in namespace", "ns", "remove", id+"0")
	f.want(4, "", "loop "+id+" runs in namespace", "ns", "undo", "--id", id+"-up", group)
	f.want(0, "a set has changed rate in all namespaces", "", "task", "show", id)
	f.want(0, "", "step "+id+"-up has changed rate in all namespaces", "logs", id)
	f.quiet("task", "cancel", id)
	if said := runProcess(f.T, f.dir, "", "task", "wait", id).err; strings.Contains(said, "wrong") {
		f.Errorf("the stopped loop says %s", said)
	}
	wantAllCoins()
	seen := strings.TrimSpace(f.quiet("get", id+"0", "seen"))
	f.want(0, inEach(id, seen), "", "get", group, "seen")
	if strings.Count(seen, ",") != 3 {
		f.Errorf("the loop has seen four changes in the rounds %s", seen)
	}
}
