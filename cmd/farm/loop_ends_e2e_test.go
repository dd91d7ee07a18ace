package main

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/credential"
	"farm/internal/testutil/tier"
)

// endingLoop is a loop that would store only after an hour, on a worker that is no node.
type endingLoop struct {
	user
	id                    string
	done, running, losses int
}

func (l *endingLoop) look() {
	shown := l.want(0, "", "task", "show", "-o", "{{.done}} {{or .running_round .done}} {{or .losses 0}}", l.id)
	if _, err := fmt.Sscan(shown, &l.done, &l.running, &l.losses); err != nil {
		l.t.Fatal(shown, err)
	}
}

func (l *endingLoop) command(rounds string, flags ...string) []string {
	return append(append([]string{"exec"}, flags...), "--detach", "--id", l.id, "--rounds", rounds, "--store-every", "1h", l.id+"{0..4}", "turn()")
}

// awaitUnstoredRounds returns a round that has ended, and is not stored.
func (l *endingLoop) awaitUnstoredRounds() (round int) {
	await(l.t, "rounds beyond the stored one", func() bool {
		l.look()
		return l.running > l.done+20
	})
	return l.running - 1
}

// wantKept checks that the namespaces show a round, or a later one.
func (l *endingLoop) wantKept(event string, round int) {
	l.t.Helper()
	l.look()
	if l.done < round || l.losses > 0 {
		l.t.Fatalf("%s has come after round %d: %s", event, round, l.want(0, "", "task", "show", l.id))
	}
}

func TestOnlyACrashCostsRounds(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	nodes := startFarm(t, dir, "--no-work")
	join := strings.Join(nodes.Addrs(), ",")
	admin := newUser(t, "FARM_ADDR="+join, "FARM_TOKEN="+nodes.Token())
	start := func(tokenName string) *runningWorker {
		token := admin.want(0, "", "token", "create", "--worker", tokenName)
		return startWorker(t, credential.ConfigVariable+"="+t.TempDir(), "--join", join, "--token", token)
	}
	first, l := start("first"), &endingLoop{user: admin, id: "s"}
	l.want(0, "", "exec", "s{0..4}", ringCell)
	owner := newUser(t, "FARM_ADDR="+join, "FARM_TOKEN="+admin.want(0, "", "token", "create", "--role", "run", "owner"))
	owner.want(0, "", l.command("1000000000")...)

	round := l.awaitUnstoredRounds()
	l.want(0, "", "queue", "pause", "default")
	l.wantKept("a pause", round)
	l.want(0, "", "queue", "resume", "default")

	round = l.awaitUnstoredRounds()
	owner.want(0, "", l.command("999999999")...)
	l.wantKept("a lower number of rounds", round)

	round = l.awaitUnstoredRounds()
	l.want(0, "", "worker", "stop", first.name)
	l.wantKept("the stop of the worker", round)

	start("second")
	round = l.awaitUnstoredRounds()
	l.want(0, "", "token", "remove", "second")
	l.wantKept("the revocation of the worker's token", round)

	start("third")
	round = l.awaitUnstoredRounds()
	l.want(0, "", "token", "remove", "owner")
	l.wantKept("the revocation of the loop's token", round)

	// The revocation meets either a running part or the next one, and "farm task wait" has an exit
	// code for each.
	await(t, "the loop fails", func() bool { return l.want(0, "", "task", "show", "-o", "{{.state}}", "s") == "failed" })
	l.want(0, "was revoked", "task", "show", "s")
	l.want(0, "", l.command("999999999", "--resume", "{}")...)
	round = l.awaitUnstoredRounds()
	if err := nodes.Stop(); err != nil {
		t.Fatal(err)
	}
	startFarm(t, dir, "--no-work")
	l.wantKept("the stop of all nodes", round)

	l.want(0, "", "task", "cancel", "s")
	l.want(1, "", "task", "wait", "s")
	l.look()
	l.want(0, strings.TrimSpace(inEach("s", l.done*(l.done+1)/2)), "get", "s*", "sum")
}
