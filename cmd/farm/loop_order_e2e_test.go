package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// Most rounds of a store interval run in the leader's memory. If they return to the log in the
// middle of a round, no message may be lost, doubled or reordered. The loop of testdata/mix would
// show that in its hashes. In its first 48 rounds, it causes that return in each of its four
// supersteps, and for each of its three reasons.

const (
	mixMembers = 5
	mixRounds  = 50
	mixEndless = 1_000_000
)

// mixModel computes the loop of testdata/mix.
type mixModel struct {
	hashes [mixMembers + 1]int // the last one is outside the group
	output []string
	sent   [mixMembers][]mixMessage // by sender
	parts  [mixMembers][]int        // the hash of each member after each of its parts
}

type mixMessage struct{ to, value, superstep int }

func runMixModel(seed, rounds int) *mixModel {
	m := &mixModel{}
	for me := range mixMembers {
		m.hashes[me] = seed + me
	}
	for round := 1; round <= rounds; round++ {
		for me := range mixMembers {
			m.act(me, round, 0)
			m.parts[me] = append(m.parts[me], m.hashes[me])
		}
		for range 4 {
			superstep := slices.Concat(m.sent[:]...)
			clear(m.sent[:])
			for _, x := range superstep {
				m.hear(x.to, x.value)
				m.act(x.to, round, x.superstep)
			}
		}
	}
	return m
}

func (m *mixModel) hear(me, value int) { m.hashes[me] = (m.hashes[me]*48271 + value + 1) % 2147483647 }

func (m *mixModel) act(me, round, superstep int) {
	roll := func(sides int) int {
		m.hear(me, 0)
		return m.hashes[me] % sides
	}
	send := func(to, ballast, superstep int) {
		m.sent[me] = append(m.sent[me], mixMessage{to, m.hashes[me] + ballast, superstep})
	}
	if superstep == 4 {
		return
	}
	if roll(8) == 0 {
		m.output = append(m.output, fmt.Sprint(round, superstep, me, m.hashes[me]))
	}
	if round%4 == 0 && round/4%4 == superstep && roll(2) == 0 {
		switch member := roll(mixMembers); round / 16 % 3 {
		case 0:
			send(member, 0, superstep+1)
		case 1:
			send(mixMembers, 0, 4)
		case 2:
			send(mixMembers, 0, 4)
			send(member, 1200<<10, 4)
		}
	}
	if superstep == 3 {
		return
	}
	send((me+1)%mixMembers, 0, superstep+1)
	if roll(3) == 0 {
		send(roll(mixMembers), 0, superstep+1)
	}
}

// mixCell returns the package as a cell. Cells have no messages with options, so a subtask replaces
// that one.
func mixCell(source string) string {
	for _, edit := range [][2]string{
		{`(?m)^package mix$`, ""},
		{`(?s)type Mix struct \{(.*?)\}`, "var ($1)"},
		{`farm\.To\(member\)\.With.*`, `farm.Submit(farm.Task{Namespace: member, Source: fmt.Sprintf("Take(%d, %d, nil)", Hash, wave+1)})`},
		{`farm\.To\((.*)\)\.Send\(\(\*Mix\)\.(\w+)`, `farm.Send($1, "$2"`},
		{`\(m \*Mix\) |\bm\.`, ""},
	} {
		source = regexp.MustCompile(edit[0]).ReplaceAllString(source, edit[1])
	}
	return source
}

// mixLoop is one loop of testdata/mix. Its ID is also the prefix of its namespaces.
type mixLoop struct {
	loopFarm
	nodes *localfarm.Cluster
	id    string
	seed  int
	code  []string // the last arguments of its command
}

func (l *mixLoop) group() string { return fmt.Sprintf("%s{0..%d}", l.id, mixMembers-1) }

// begin prepares the members, which will vote to stop in the round last.
func (l *mixLoop) begin(asCells bool, last int) {
	folder, err := filepath.Abs("testdata/mix")
	if err != nil {
		l.Fatal(err)
	}
	if !asCells {
		l.code = []string{"--call", "Mix.Round", folder}
		l.want(0, "", "", "submit", "--ns", l.group(), "--call", "Mix.Begin", "--json-input", fmt.Sprintf("[%d, %d]", l.seed, last), folder)
		return
	}
	source, err := os.ReadFile(filepath.Join(folder, "mix.go"))
	if err != nil {
		l.Fatal(err)
	}
	l.code = []string{"-c", "Round()"}
	l.want(0, "", "", "exec", l.id+"0-outside", mixCell(string(source)))
	l.want(0, "", "", "exec", l.group(), mixCell(string(source))+fmt.Sprintf("Begin([]int{%d, %d})", l.seed, last))
}

func (l *mixLoop) command(every string, flags ...string) []string {
	return slices.Concat([]string{"submit", "--id", l.id, "--ns", l.group(), "--rounds", fmt.Sprint(mixEndless), "--store-every", every}, flags, l.code)
}

// fastPathRounds returns the rounds of all loops that have run in the memory of a leader.
func (l *mixLoop) fastPathRounds() (sum float64) {
	series := regexp.MustCompile(`(?m)^farm_loop_rounds_total\{via="memory"\} (\S+)$`)
	for _, match := range series.FindAllStringSubmatch(metricsOfAllNodes(l.T, l.nodes), -1) {
		count, _ := strconv.ParseFloat(match[1], 64) // an error reads as no round
		sum += count
	}
	return sum
}

func (l *mixLoop) awaitFastPath() {
	before := l.fastPathRounds()
	await(l.T, "rounds in memory", func() bool { return l.fastPathRounds() > before })
}

// wantModel compares the namespaces and the output with the model at the stored round.
func (l *mixLoop) wantModel() {
	l.Helper()
	done, _ := strconv.Atoi(l.want(0, "", "", "task", "show", "-o", "{{.done}}", l.id))
	model, want := runMixModel(l.seed, done), ""
	for me := range mixMembers {
		want += fmt.Sprintf("%s%d: %d\n", l.id, me, model.hashes[me])
	}
	l.want(0, want, "", "get", l.group(), "Hash")
	if outside := model.hashes[mixMembers]; outside != 0 {
		l.want(0, fmt.Sprintln(outside), "", "get", l.id+"0-outside", "Hash")
	}
	printed := regexp.MustCompile(`(?m)\d+ \d \d \d+$`).FindAllString(l.want(0, "", "", "logs", l.id), -1)
	if !slices.Equal(slices.Sorted(slices.Values(printed)), slices.Sorted(slices.Values(model.output))) {
		l.Errorf("after round %d, the output is %q, want %q", done, printed, model.output)
	}
}

func TestMessagesKeepTheirOrderWhenRoundsReturnToTheLog(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	nodes := startFarm(t, dir, "--slots", "1") // so the members spread over the nodes, and some share one
	for seed, row := range []struct {
		id  string
		run func(*mixLoop)
	}{
		{"methods", func(l *mixLoop) { l.runsToItsVote(false) }},
		{"cells", func(l *mixLoop) { l.runsToItsVote(true) }},
		{"failure", (*mixLoop).failsInItsLastSuperstep},
		{"files", (*mixLoop).writesFiles},
		{"others", (*mixLoop).meetsOtherCommands},
	} {
		t.Run(row.id, func(t *testing.T) {
			l := &mixLoop{loopFarm: loopFarm{t, dir}, nodes: nodes, id: row.id, seed: 1000 * seed}
			before := l.fastPathRounds()
			row.run(l)
			if l.fastPathRounds() == before {
				t.Error("no round has run in memory")
			}
		})
	}
}

// The parts of one round also take so long that their superstep returns to the log while they run.
func (l *mixLoop) runsToItsVote(asCells bool) {
	l.begin(asCells, mixRounds)
	if asCells {
		l.want(0, "", "", "set", l.id+"2", "SlowRound", "7")
	}
	l.want(0, "", fmt.Sprintf("after round %d, in which all namespaces voted", mixRounds), l.command("1h")...)
	l.wantModel()
	l.wantNoLoss(l.id, "")
}

// The message fails in the round that the loop would store, and again after its retry.
func (l *mixLoop) failsInItsLastSuperstep() {
	l.begin(true, 7)
	l.want(0, "", "", "set", l.id+"3", "BadRound", "7")
	said := runProcess(l.T, l.dir, "", l.command("1h", "--retries", "1")...)
	for _, text := range []string{l.id + "3: message ", "broken", "has failed in round 7 of"} {
		if said.code != exitFailed || !strings.Contains(said.err, text) {
			l.Errorf("the failure lacks %q: %+v", text, said)
		}
	}
	l.want(0, "", "", "set", l.id+"3", "BadRound", "0")
	l.want(0, "", "after round 7, in which all namespaces voted", l.command("1h", "--resume", "{}")...)
	l.wantModel()
}

// A file makes the loop store after its round. Most of these rounds also return to the log in one
// of their supersteps. The first of them fails in its last superstep, so its file must appear only
// after the repair.
func (l *mixLoop) writesFiles() {
	l.begin(false, mixRounds)
	l.code[1] = "Mix.Film"
	out := l.TempDir()
	wantFrames := func(roundsOfMember map[int][]int) {
		l.Helper()
		model := runMixModel(l.seed, mixRounds)
		for me := range mixMembers {
			var want []string
			for _, round := range roundsOfMember[me] {
				want = append(want, fmt.Sprintf("frame-%d=%d", round, model.parts[me][round-1]))
			}
			if got := filesIn(filepath.Join(out, fmt.Sprint(l.id, me))); got != strings.Join(want, " ") {
				l.Errorf("member %d has the files %q, want %q", me, got, want)
			}
		}
	}
	l.want(0, "", "", "set", l.id+"2", "BadRound", "12")
	l.want(exitFailed, "", "has failed in round 12 of", l.command("1h", "--out-dir", out)...)
	wantFrames(nil)
	l.want(0, "", "", "set", l.id+"2", "BadRound", "0")
	l.want(0, "", "in which all namespaces voted", l.command("1h", "--out-dir", out, "--resume", "{}")...)
	wantFrames(map[int][]int{1: {12, 24, 36, 48}, 3: {47}})
	l.wantModel()
	l.wantNoLoss(l.id, "")
}

// Each command meets a fast-path run in a superstep that chance decides.
func (l *mixLoop) meetsOtherCommands() {
	l.begin(true, mixEndless)
	for _, commands := range [][][]string{
		{l.command("1h", "--detach")},
		{{"exec", l.id + "1", "Hash"}},
		{{"queue", "pause", "default"}, {"queue", "resume", "default"}},
		{l.command("200ms", "--detach")},
	} {
		for _, command := range commands {
			l.want(0, "", "", command...)
		}
		l.awaitFastPath()
	}
	l.want(0, "", "", "task", "cancel", l.id)
	l.want(exitFailed, "", "it was stopped", "task", "wait", l.id)
	l.wantModel()
	l.want(0, "[0]", "", "task", "show", "-o", "[{{or .losses 0}}]", l.id)
}
