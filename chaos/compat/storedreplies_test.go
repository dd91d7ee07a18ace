package compat

import (
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.8 contain the same farm. Its queues "later" and
// "never" are paused, and its node was killed during two changes of 10,000 tasks. Its service has
// two versions with one executable, whose source is in the folder shop of the archive.
const (
	storedRepliesFolder = "testdata/stored/0.8-wal.tar.gz"
	storedRepliesBackup = "testdata/stored/0.8-plain.backup"
)

// The current farm opens the data folder of release 0.8, continues its replies, named timers and
// steps, and deploys over its service.
func TestStoredReplies(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedRepliesFolder)
	farm.mustRun(t, "verify", ".farm/n1")
	checkStoredShop(t, farm, func(t *testing.T) *dev {
		return startDev(t, farm.dir, farm.env, "-n", "1", "--slots", "2")
	})
}

// The current farm does the same with the backup of that release.
func TestStoredRepliesInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedRepliesFolder) // it has the tokens and the source
	farm.replaceByBackup(t, storedRepliesBackup)
	checkStoredShop(t, farm, func(t *testing.T) *dev {
		return startNode(t, farm.dir, farm.env, append(allowAll(t), "--data", "restored", "--slots", "2")...)
	})
}

// checkStoredShop starts the farm twice, and moves its clock in between.
func checkStoredShop(t *testing.T, stopped *dev, start func(*testing.T) *dev) {
	t.Run("on the same day", func(t *testing.T) {
		farm := start(t)
		checkStoredWorkBudgets(t, farm)
		checkStoredCalls(t, farm)
		checkStoredReplies(t, farm)
		checkStoredNamedTimers(t, farm)
		checkStoredSteps(t, farm)
		checkStoredPausedMessages(t, farm)
		farm.mustRun(t, "backup", "new.backup")
		checkDeployingOverShop(t, farm)
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) { checkShopAfterItsTimers(t, start(t)) })
}

// awaitListed waits until one field of the tasks that match a filter has the wanted values, which
// are sorted and separated by spaces.
func (d *dev) awaitListed(t *testing.T, field, want string, filter ...string) {
	t.Helper()
	command := append(args{"task", "list", "--limit", "20000", "-o", "{{." + field + "}}"}, filter...)
	for deadline := time.Now().Add(commandTimeout); ; time.Sleep(100 * time.Millisecond) {
		out, err := d.command(t, command...).Output()
		got := slices.Sorted(strings.FieldsSeq(string(out)))
		if err == nil && slices.Equal(got, strings.Fields(want)) {
			return
		}
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("farm %q lists %d tasks: %.200q, not %.200q (%v)", command, len(got), out, want, err)
		}
	}
}

// hasState returns a step that checks the state of a task.
func hasState(what, want, id string) step {
	return prints(what, want, "task", "show", "-o", "{{.state}}", id)
}

// printsForWeb is like prints for the token with the role call.
func printsForWeb(what, want string, command ...string) step {
	return step{what: what, token: "web", command: command, want: want}
}

// checkStoredWorkBudgets checks that the farm finishes the two changes of many tasks: the failure
// of the dependents of a cancelled task, and the end of the timers of a removed object.
func checkStoredWorkBudgets(t *testing.T, farm *dev) {
	const count = 10_000
	farm.awaitListed(t, "state", strings.Repeat("failed ", count), "--queue", "gated")
	timers := strings.Repeat("cancelled ", count) + "succeeded"
	farm.awaitListed(t, "state", timers, "--ns", "order-flooded", "--method", "Order.Pay")
}

// checkStoredCalls checks the service, the role call, and who has heard of which failure.
func checkStoredCalls(t *testing.T, farm *dev) {
	commit := readText(t, farm.dir, "commit.txt")[:7]
	farm.mustMention(t, args{"deployment", "show", "-o", "{{.commit}}", "seat-*"}, commit)
	farm.mustFail(t, "no method Order.Pay", "submit", "--ns", "seat-9", "--call", "Order.Pay", "--json-input", "1")
	farm.follow(t, []step{
		prints("service", "order-* Order 2 7 [seat-*]\nseat-* Seat 2 7 [order-*]",
			"deployment", "list", "-o", "{{.pattern}} {{.type}} {{.version}} {{.slots}} {{.together}}"),
		prints("earlier version", "1 3 10",
			"deployment", "show", "-o", "{{range .earlier}}{{.version}} {{.slots}} {{.args.price}}{{end}}", "seat-*"),
		prints("signature", "(n int) (int, error)", "deployment", "show", "-o", `{{index .signatures "Order.Pay"}}`, "order-*"),
		prints("version of a call", "Order.Pay 2", "task", "show", "-o", "{{.method}} {{.deployment_version}}", "paid"),

		printsForWeb("repeated call", "100", "call", "--id", "paid", "order-web", "Pay", "100"),
		printsForWeb("stored answer", "declined", "task", "show", "-o", "{{.error.message}}", "declined"),
		printsForWeb("new call", "1100", "call", "order-web", "Pay", "1000"),
		printsForWeb("method beyond the token", denied, "call", "order-web", "Close"),
		printsForWeb("read", denied, "get", "order-web", "Money"),
		printsForWeb("call of another token", denied, "task", "show", "answered"),
		prints("retry of many", "", "task", "retry", "--ns", "order-web"),
		hasState("final answer after it", "failed", "declined"),
	})
	farm.awaitListed(t, "id", "detached", "--state", "unconfirmed")
	farm.awaitListed(t, "id", "broken/2 parked/1", "--state", "unheard", "--ns", "order-*,seat-*")
}

// checkStoredReplies repairs a parked request and a parked reply, and removes a sender.
func checkStoredReplies(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("reply of a request", "waits/2", "task", "show", "-o", "{{.reply}}", "waits/1"),
		prints("request of a reply", "waits/1", "task", "show", "-o", "{{.replies_to}}", "waits/2"),
		prints("retry of an answered request", denied, "task", "retry", "error/1"),
		hasState("reply to a removed sender", "cancelled", "gone/2"),
		prints("removal of another sender", anything, "call", "order-leaves", "Close"),
		hasState("its stored reply", "cancelled", "leaves/2"),

		prints("repair of a receiver", anything, "call", "seat-4", "Break", "false"),
		prints("retry of its request", anything, "task", "retry", "parked/1"),
		prints("its reply", anything, "task", "wait", "parked/2"),
		prints("its effect", `"1 [parked/1 seat-4 {order-parked 20}]"`, "call", "order-parked", "Report"),

		prints("repair of a sender", anything, "call", "order-broken", "Break", "false"),
		prints("retry of its reply", anything, "task", "retry", "broken/2"),
		prints("that reply", anything, "task", "wait", "broken/2"),
		prints("its effect", `"1 [broken/1 seat-6 {order-broken 20}]"`, "call", "order-broken", "Report"),
	})
}

// checkStoredNamedTimers ends stored timers in each way, and checks that no retry revives them.
func checkStoredNamedTimers(t *testing.T, farm *dev) {
	farm.awaitListed(t, "timer", "ends moves replaced series stays", "--ns", "order-timers", "--state", "queued")
	farm.follow(t, []step{
		prints("retry of a replaced timer", denied, "task", "retry", "replaced/1"),
		prints("replacement", anything, "call", "order-timers", "Remind", "moves", "moved"),
		prints("cancellation", anything, "call", "order-timers", "Forget", "ends"),
		prints("removal", anything, "ns", "remove", "order-closing"),
		prints("retry of many", "", "task", "retry", "--state", "cancelled", "--ns", "order-timers,order-closed,order-closing"),
		hasState("replaced timer", "cancelled", "moves/1"),
		hasState("cancelled timer", "cancelled", "ends/1"),
		hasState("timer of the removed object", "cancelled", "closing/1"),
	})
	farm.awaitListed(t, "timer", "moves replaced series stays", "--ns", "order-timers", "--state", "queued")
}

// hasTotals returns a step that checks the variable total in a group of three namespaces.
func hasTotals(what, want, group string) step {
	return prints(what, strings.ReplaceAll(want, " ", "\n"), "get", "-o", "{{.value}}", group+"{0..2}", "total")
}

// checkStoredSteps undoes and resumes steps.
func checkStoredSteps(t *testing.T, farm *dev) {
	farm.mustMention(t, args{"get", "lost0", "total"}, "closed") // the warning about a failed message
	farm.follow(t, []step{
		hasTotals("step with its messages", "25 10 10", "done"),
		prints("undo", anything, "ns", "undo", "--id", "done", "done{0..2}"),
		hasTotals("its effect", "1 1 1", "done"),
		prints("repetition of an undone step", denied, "exec", "--id", "undone", "undone{0..2}", "total = 7"),
		prints("resumed step", anything, "exec", "--id", "half", "--resume", "half{1..2}", "half{0..2}", "total -= 100"),
		hasTotals("its effect", "-9 -99 -99", "half"),
		prints("repair of a receiver", "", "set", "lost0", "open", "true"),
		prints("resumed messages", anything,
			"exec", "--messages", "--id", "lost", "--resume", "{}", "lost{0..2}", `_ = farm.Send("lost0", "Add", -5)`),
		hasTotals("their effect", "-14 1 1", "lost"),
	})
}

// checkStoredPausedMessages resumes the queue in which messages, requests and replies wait.
func checkStoredPausedMessages(t *testing.T, farm *dev) {
	const cell = `_ = farm.Submit(farm.Task{Namespace: "due0", Queue: "later", Source: ` +
		"`" + `_ = farm.Send("due1", "Add", 5)` + "`})"
	farm.mustMention(t, args{"get", "due0", "total"}, "messages are due")
	farm.follow(t, []step{
		prints("queue resumes", "", "queue", "resume", "later"),
		prints("repeated step", anything, "exec", "--messages", "--id", "due", "due{0..2}", cell),
		hasTotals("effect of its messages", "1 16 1", "due"),
		prints("new reply", anything, "task", "wait", "waits/2"),
		prints("last stored reply", anything, "task", "wait", "error/2"),
		prints("reply to a waiting request", `"1 [waits/1 seat-eu-1 {order-waits 20}]"`, "call", "order-waits", "Report"),
		prints("stored value and error", `"1 [value/1 seat-5 {order-held 20} error/1 seat-5 taken by order-held]"`,
			"call", "order-held", "Report"),
	})
	farm.awaitListed(t, "id", "detached gone/1", "--state", "unconfirmed")
}

// checkDeployingOverShop checks new code against the stored service and its waiting reply.
func checkDeployingOverShop(t *testing.T, farm *dev) {
	deploy := func(source string, flags ...string) (string, error) {
		farm.writeFile(t, "shop/shop.go", source)
		// The command compiles, which can take longer than commandTimeout.
		cmd := farm.program(t, current, slices.Concat(args{"deploy", "--arg", "price=10"}, flags, args{"./shop"})...)
		cmd.Env = append(cmd.Env, "FARM_TOKEN_FILE=deploy.token")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	source := strings.Replace(readText(t, farm.dir, "shop/shop.go"), "code = 1", "code = 2", 1)
	renamed := strings.ReplaceAll(source, "Reserved", "Booked")
	whole := args{"--ns", "order-*=Order", "--ns", "seat-*=Seat"}
	if out, err := deploy(renamed, whole...); err == nil || !strings.Contains(out, "Order.Reserved") {
		t.Errorf("a deployment without the method of a waiting reply: %v\n%s", err, out)
	}
	if out, err := deploy(source, "--ns", "order-*=Order"); err == nil || !strings.Contains(out, "seat-*") {
		t.Errorf("a deployment of half of the service: %v\n%s", err, out)
	}
	if out, err := deploy(source, whole...); err != nil {
		t.Fatalf("farm deploy: %v\n%s", err, out)
	}
}

// checkShopAfterItsTimers checks the work whose time has come while the farm was stopped, and then
// returns to the stored executable.
func checkShopAfterItsTimers(t *testing.T, farm *dev) {
	farm.mustRun(t, "task", "wait", "late/2")
	farm.mustRun(t, "task", "wait", "series/1")
	farm.awaitListed(t, "timer", "series", "--ns", "order-timers", "--state", "queued")
	farm.follow(t, []step{
		prints("request past its deadline", `"2 [late/1 seat-2 unanswered]"`, "call", "order-late", "Report"),
		prints("timers", `"2 [stays series successor moved]"`, "call", "order-timers", "Report"),
		prints("removed objects", "",
			"ns", "list", "-o", "{{.name}}", "order-gone,order-leaves,order-closed,order-closing,order-flooded"),
		prints("rollback", anything, "deployment", "rollback", "--to", "1", "seat-*"),
		prints("service after it", "order-* 4 3\nseat-* 4 3", "deployment", "list", "-o", "{{.pattern}} {{.version}} {{.slots}}"),
		prints("new request", anything, "call", "--messages", "--id", "last", "order-last", "Place", "seat-7", "default", "0"),
		printsForWeb("its reply", `"1 [last/1 seat-7 {order-last 10}]"`, "call", "order-last", "Report"),
	})
}
