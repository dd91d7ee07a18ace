package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// A loop without --store-every holds rounds back, but can do all that ordinary rounds can. So each
// generated plan must give the result of the model in each way. The gate has only the default.

// waysToStore has the flags of each way. A tiny interval stores each round.
var waysToStore = map[string][]string{
	"default":  nil,
	"ordinary": {"--store-every", "1ms"},
	"hourly":   {"--store-every", "1h"},
}

// effectFarm is a farm for the loops of testdata/effects.
type effectFarm struct {
	dir, granted string
	client       *tasks.Client
	nodes        *localfarm.Cluster
	flags        []string // of all loops
	loops        int      // how many have begun
}

// startEffectFarm completes the options. Each node has one slot, so some members share a worker.
func startEffectFarm(t *testing.T, o localfarm.ClusterOptions) *effectFarm {
	f := &effectFarm{dir: t.TempDir(), granted: t.TempDir()}
	o.Dir, o.Env = filepath.Join(f.dir, localDir), []string{farmEnv + "=1"}
	o.Args, o.Grants = []string{"--slots", "1"}, []string{"write:calls=" + f.granted}
	var err error
	f.nodes, err = localfarm.Start(t.Context(), o)
	mustNot(t, err)
	t.Cleanup(func() { mustNot(t, f.nodes.Stop()) })
	f.client, err = f.nodes.Dial(t.Context())
	mustNot(t, err)
	t.Cleanup(func() { _ = f.client.Close() })
	return f
}

func mustNot(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestEffectsOfLoops(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	ways := []string{"default"}
	if tier.IsNightly {
		ways = []string{"ordinary", "default", "hourly"}
	}
	startEffectFarm(t, localfarm.ClusterOptions{}).runPlans(t, []string{"methods", "vm", "yaegi"}, ways)
}

// runPlans begins a plan with each effect. The seed chooses its superstep, and divides the common
// effects among the runners, so other seeds cover the other combinations.
func (f *effectFarm) runPlans(t *testing.T, runners, ways []string) {
	turn := int(seeds.Chosen() - 1)
	for i, runner := range runners {
		choices := effectsByRunner[runner]
		for j, effect := range choices {
			if j < len(commonEffects) && (j+turn)%len(runners) != i {
				continue
			}
			superstep := (i + (j+turn)/len(runners)) % effectSupersteps
			plan := generatePlan(rand.New(rand.NewPCG(seeds.Chosen(), uint64(1000*i+10*j+superstep))), effect, superstep, choices)
			t.Run(fmt.Sprintf("%s/%s/wave%d", runner, effect, superstep), func(t *testing.T) { f.compareWays(t, runner, plan, ways) })
		}
	}
}

func (f *effectFarm) compareWays(t *testing.T, runner string, plan effectPlan, ways []string) {
	t.Logf("the plan is %s", plan)
	var first []int
	for _, way := range ways {
		t.Run(way, func(t *testing.T) {
			l := f.newLoop(t, runner, plan, waysToStore[way]...)
			l.holdsRounds = way != "ordinary"
			l.run()
			traces := l.variable("Trace")
			if first == nil {
				first = traces
			}
			if !slices.Equal(traces, first) {
				t.Errorf("the traces are %v, but %v in ordinary rounds", traces, first)
			}
		})
	}
}

// With these options, a repeated call could do harm outside farm. The granted folder records each
// call.
func TestLoopsThatMustNotRepeatRounds(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := startEffectFarm(t, localfarm.ClusterOptions{})
	choices := slices.DeleteFunc(slices.Clone(effectsByRunner["methods"]), needsRetries)
	for i, flags := range [][]string{
		{"--use", "write:calls"},
		{"--use", "write:calls", "--fail-after-losses", "1"},
		{"--fail-after-losses", "1"},
	} {
		plan := generatePlan(rand.New(rand.NewPCG(seeds.Chosen(), uint64(i))), "panic-resume", i, choices)
		t.Run(strings.Join(flags, " "), func(t *testing.T) {
			t.Logf("the plan is %s", plan)
			if flags[0] == "--use" {
				plan.calls = "calls"
			}
			l := f.newLoop(t, "methods", plan, flags...)
			l.run()
			if plan.calls != "" {
				l.wantCalls(f.granted)
			}
		})
	}
}

// The rounds stay out of the log also after an effect that has needed a store.
func TestDefaultLoopsStayOutOfTheLog(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := startEffectFarm(t, localfarm.ClusterOptions{})
	for _, row := range []struct{ runner, effect string }{
		{"methods", "vote"},
		{"vm", "vote"},
		{"yaegi", "vote"},
		{"methods", "request"},
		{"methods", "remove"},
		{"vm", "timer"},
		{"vm", "third-attempt"},
		{"vm", "panic-resume"},
	} {
		t.Run(row.runner+"/"+row.effect, func(t *testing.T) {
			l := f.newLoop(t, row.runner, plainPlan(row.effect, manyRounds))
			l.holdsRounds = true
			l.run()
			l.wantRoundsInTheLog(false)
		})
	}
}

// Methods on a worker without a sandbox can act outside farm, so only the flag holds their rounds
// back.
func TestLoopsWithoutASandbox(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := startEffectFarm(t, localfarm.ClusterOptions{NoSandbox: true})
	t.Run("failure", func(t *testing.T) {
		plan := plainPlan("panic-resume", 9)
		plan.calls = f.granted
		l := f.newLoop(t, "methods", plan)
		l.run()
		l.wantCalls(f.granted)
	})
	t.Run("methods", func(t *testing.T) {
		l := f.newLoop(t, "methods", plainPlan("vote", manyRounds/3)) // ordinary rounds are slow
		l.notice = "--store-every"
		l.run()
		l.wantRoundsInTheLog(true)
	})
	for runner, flags := range map[string][]string{"methods": waysToStore["hourly"], "vm": nil} {
		t.Run(fmt.Sprint(runner, flags), func(t *testing.T) {
			l := f.newLoop(t, runner, plainPlan("vote", manyRounds), flags...)
			l.run()
			l.wantRoundsInTheLog(false)
		})
	}
}

// manyRounds is the length of the loops whose log entries are counted.
const manyRounds = 250

// wantRoundsInTheLog checks whether the loop has needed over two log entries for each round. An
// ordinary round needs at least one for each superstep.
func (l *effectLoop) wantRoundsInTheLog(want bool) {
	entries, rounds := int(l.logEntries()-l.firstEntry), l.model.plan.rounds
	l.Logf("%d rounds have needed %d log entries", rounds, entries)
	if areInTheLog := entries > 2*rounds; areInTheLog != want {
		l.Errorf("the rounds are in the log: got %t, want %t", areInTheLog, want)
	}
}

// wantCalls checks that no call has run more often than the model says.
func (l *effectLoop) wantCalls(folder string) {
	recorded, err := os.ReadFile(filepath.Join(folder, l.names[0]))
	mustNot(l.T, err)
	if calls := strings.Fields(string(recorded)); !equalInAnyOrder(calls, l.model.calls) {
		l.Errorf("the calls are %q, want %q", calls, l.model.calls)
	}
}

func (l *effectLoop) logEntries() (entries uint64) {
	status, err := l.client.Status(l.Context())
	mustNot(l.T, err)
	for _, node := range status.Nodes {
		entries = max(entries, node.Applied)
	}
	return entries
}

// effectLoop is one run of a plan. Its ID is also the prefix of its namespaces.
type effectLoop struct {
	loopFarm
	client      *tasks.Client
	id          string
	names       []string
	ledger      string
	out         string // receives the files
	model       *effectModel
	flags, code []string
	firstEntry  uint64 // of the log, after the setup
	notice      string // a part of the only notice that its command must print, or empty
	holdsRounds bool   // its rounds without effects are not ordinary ones
	isSteered   bool   // a repair has changed a variable, so its command is refused without --resume
}

func (f *effectFarm) newLoop(t *testing.T, runner string, plan effectPlan, flags ...string) *effectLoop {
	f.loops++
	id := fmt.Sprintf("loop%d-", f.loops)
	l := &effectLoop{
		loopFarm: loopFarm{t, f.dir}, client: f.client, id: id + "all", ledger: id + "0-ledger",
		out: t.TempDir(), model: runEffectModel(plan),
	}
	for member := range effectMembers {
		l.names = append(l.names, fmt.Sprint(id, member))
	}
	l.flags = slices.Concat(f.flags, flags, []string{"--id", l.id, "--ns", strings.Join(l.names, ","), "--rounds", "1000000", "--arg", "plan=" + plan.String()})
	if plan.has(needsRetries) {
		l.flags = append(l.flags, "--retries", "2", "--backoff", "1ms")
	}
	if plan.hasAny("file") {
		l.flags = append(l.flags, "--out-dir", l.out)
	}
	if runner == "methods" {
		folder, err := filepath.Abs("testdata/effects")
		mustNot(t, err)
		l.code = []string{"--call", "Member.Round", folder}
	} else {
		l.code = []string{"-c", "Round()"}
		l.declareCells(runner, plan)
	}
	l.firstEntry = l.logEntries()
	t.Cleanup(func() {
		if t.Failed() { // a loop that still runs would disturb the next ones
			_, _ = f.client.StopLoop(context.WithoutCancel(t.Context()), l.id)
		}
	})
	return l
}

// effectCell returns the package as a cell.
func effectCell(t *testing.T) string {
	member, err := os.ReadFile("testdata/effects/member.go")
	mustNot(t, err)
	own, err := os.ReadFile("testdata/effects/only.cell")
	mustNot(t, err)
	source := string(member)
	for _, edit := range [][2]string{
		{`(?m)^package effects$`, ""},
		{`(?s)type Member struct \{(.*?)\}`, "var ($1)"},
		{`\(m \*Member\) |\bm\.|\bMember\.`, ""},
	} {
		source = regexp.MustCompile(edit[0]).ReplaceAllString(source, edit[1])
	}
	return source + string(own)
}

// declareCells leaves out the code that waits, imports or saves checkpoints, unless the plan needs
// it. Its mere presence can make all rounds ordinary ones.
func (l *effectLoop) declareCells(engine string, plan effectPlan) {
	const stubs = "func take() int { return 0 }; func peek() int { return 0 }; func rate() int { return 0 }; func deposit(int) {}; func save(int) {}"
	declare := func(source string, names ...string) {
		_, err := l.client.View(names...).Run(l.Context(), tasks.Task{Source: source, Engine: engine})
		mustNot(l.T, err)
	}
	declare("var Notes []int; func Note(value int) { Notes = append(Notes, value) }", l.ledger)
	declare(effectCell(l.T)+stubs, l.names...)
	if plan.hasAny("checkpoint", "load-checkpoint") {
		declare("func save(value int) { check(farm.SaveCheckpoint(value)) }", l.names...)
	}
	if plan.hasAny("wait") {
		declare("func take() int { farm.Wait(len(mailbox) > 0); first := mailbox[0]; mailbox = mailbox[1:]; return first }", l.names...)
	}
	if plan.hasAny("channel") {
		declare(`import "farm/coord"; var channel coord.Channel[int]
func Offer(value int) { channel.Send(value) }
func Collect() { value, _ := channel.Receive(); Tally += value }`, l.names...)
	}
	if !plan.hasAny(importEffects...) {
		return
	}
	declare(fmt.Sprint("Rate := ", importedRate), l.ledger+"-table")
	for me, name := range l.names {
		declare(fmt.Sprintf(`import (next "ns/%s"; ledger "ns/%s"; table "ns/%[2]s-table")
func peek() int { return next.AfterPart }
func rate() int { return table.Rate }
func deposit(value int) { ledger.Notes = append(ledger.Notes, value) }`, l.names[(me+1)%effectMembers], l.ledger), name)
	}
}

func (l *effectLoop) submit(flags ...string) commandResult {
	return runProcess(l.T, l.dir, "", slices.Concat([]string{"submit"}, flags, l.flags, l.code)...)
}

func (l *effectLoop) wait() commandResult {
	args := []string{"task", "wait", l.id}
	if slices.Contains(l.flags, "--out-dir") {
		args = append(args, "--out-dir", l.out)
	}
	return runProcess(l.T, l.dir, "", args...)
}

// run runs the loop to its end, repairs each failure, and compares all that it leaves with the
// model.
func (l *effectLoop) run() {
	r := l.submit()
	for _, failure := range l.model.failures {
		failed := l.wantFailure(r, failure)
		r = l.repair(failure, failed)
	}
	ending := fmt.Sprintf("after round %d, in which all namespaces voted", l.model.plan.rounds)
	if r.code != 0 || !strings.Contains(r.err, ending) {
		l.Fatalf("the loop has not ended %s: %+v", ending, r)
	}
	// After a repair, the command says that it continues. With the flag, it explains early stores.
	if len(l.model.failures) == 0 && !slices.Contains(l.flags, "--store-every") {
		l.wantNotice(r.err)
	}
	l.awaitTimers()
	l.wantModel()
}

// usualLine matches the lines with which each loop ends.
var usualLine = regexp.MustCompile(`(?m)^farm: (loop \S+ has ended after round|wrote \d+ file|no file was written).*\n`)

func (l *effectLoop) wantNotice(said string) {
	notices := usualLine.ReplaceAllString(said, "")
	if l.notice == "" && notices != "" {
		l.Errorf("the command prints a notice: %s", notices)
	}
	if l.notice != "" && (strings.Count(notices, "\n") != 1 || !strings.Contains(notices, l.notice)) {
		l.Errorf("the notices are %q, want one with %s", notices, l.notice)
	}
}

// wantFailure checks the error and the state of a failed loop, and returns the ID of the failed
// task.
func (l *effectLoop) wantFailure(r commandResult, failure modelFailure) string {
	cause := "broken at " + failure.String()
	if failure.effect == "job" {
		cause = "does not belong to a job"
	}
	namesRound := regexp.MustCompile(fmt.Sprintf(`has failed in round %d\b`, failure.round)).MatchString(r.err)
	if r.code == 0 || !strings.Contains(r.err, cause) || !namesRound {
		l.Fatalf("the command does not report the failure at %s: %+v", failure, r)
	}
	loop, err := l.client.Loop(l.Context(), l.id)
	mustNot(l.T, err)
	if loop.FailedRound != failure.round || loop.Done != failure.round-1 {
		l.Errorf("after the failure at %s, the loop has failed in round %d, and has done %d", failure, loop.FailedRound, loop.Done)
	}
	canWait := l.model.plan.hasAny("wait", "channel") || l.model.plan.hasAny(importEffects...)
	keepsCheckpoints := l.model.plan.hasAny("checkpoint", "load-checkpoint") && !slices.Contains(l.flags, "--store-every")
	hasRetried := l.model.plan.has(needsRetries) // a retry runs in an ordinary round
	mayBeOrdinary := !l.holdsRounds || canWait || keepsCheckpoints || hasRetried || l.model.plan.hasEffectUpTo(failure.place)
	for me, hash := range l.variable("Hash") {
		permitted := failure.hashes[me]
		if !mayBeOrdinary {
			permitted = permitted[:1]
		}
		if !slices.Contains(permitted, hash) {
			l.Errorf("after the failure at %s, member %d has the hash %d, want one of %v", failure, me, hash, permitted)
		}
	}
	failed, err := l.client.List(l.Context(), tasks.Filter{Namespace: l.names[failure.member], State: tasks.Failed})
	mustNot(l.T, err)
	failed = slices.DeleteFunc(failed, func(i *tasks.Info) bool { return i.Source == "request" }) // those are declined
	if len(failed) != 1 {
		l.Fatalf("after the failure at %s, the member has %d failed tasks", failure, len(failed))
	}
	return failed[0].ID
}

// repair continues the loop in the way that the effect names, and waits for its next end.
func (l *effectLoop) repair(failure modelFailure, failedTask string) commandResult {
	if failure.effect != "panic-remove-task" {
		mustNot(l.T, l.client.Namespace(l.names[failure.member]).Set(l.Context(), "Mended", failure.round))
	}
	switch failure.effect {
	case "panic-retry-loop":
		l.want(0, "", "", "task", "retry", l.id)
		l.isSteered = false
	case "panic-retry-task":
		l.want(0, "", "", "task", "retry", failedTask)
		l.isSteered = true
	case "panic-remove-task":
		l.want(0, "", "", "task", "remove", "--force", failedTask)
	default:
		l.isSteered = false
		return l.submit("--resume", "{}")
	}
	if l.isSteered {
		return l.wait()
	}
	return l.submit()
}

// awaitTimers waits until only the far timers of the model are unfinished.
func (l *effectLoop) awaitTimers() {
	var want []string
	for me, isSet := range l.model.farTimers {
		if isSet {
			want = append(want, l.names[me])
		}
	}
	await(l.T, fmt.Sprintf("only far timers in %q are left", want), func() bool {
		all, err := l.client.List(l.Context(), tasks.Filter{Namespace: strings.Join(l.names, ",") + "," + l.ledger, Limit: 100_000})
		mustNot(l.T, err)
		var unfinished []string
		for _, i := range all {
			if !i.State.Final() {
				unfinished = append(unfinished, i.Namespace)
			}
		}
		return equalInAnyOrder(unfinished, want)
	})
}

func (l *effectLoop) wantModel() {
	hashes, tallies := l.variable("Hash"), l.variable("Tally")
	for me, want := range l.model.members {
		if hashes[me] != want.hash || tallies[me] != want.tally {
			l.Errorf("member %d has the hash %d and the tally %d, want %d and %d", me, hashes[me], tallies[me], want.hash, want.tally)
		}
		files := strings.Fields(filesIn(filepath.Join(l.out, l.names[me])))
		if !equalInAnyOrder(files, l.model.files[me]) {
			l.Errorf("member %d has the files %q, want %q", me, files, l.model.files[me])
		}
	}
	var notes []int
	l.read(l.ledger, "Notes", &notes)
	if !equalInAnyOrder(notes, l.model.notes) {
		l.Errorf("the ledger has %v, want %v", notes, l.model.notes)
	}
}

// variable returns a number of each member.
func (l *effectLoop) variable(name string) []int {
	values := make([]int, effectMembers)
	for me := range values {
		l.read(l.names[me], name, &values[me])
	}
	return values
}

// read leaves the value as it is if no call has created the variable.
func (l *effectLoop) read(namespace, name string, value any) {
	err := l.client.Namespace(namespace).Get(l.Context(), name, value)
	if !errors.Is(err, tasks.ErrNotFound) {
		mustNot(l.T, err)
	}
}

func equalInAnyOrder[T cmp.Ordered](a, b []T) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
