package scripttest

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/scheduler/record"
)

var (
	histories = flag.Uint64("histories", 1000, "number of generated histories")
	firstSeed = flag.Uint64("seed", 0, "seed of the first history")
)

const day = 24 * time.Hour

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // each history uses little memory, so less frequent collections are faster
	m.Run()
}

// It reports the shortest history for each kind of fault.
func TestScriptThatStartsAgainIsRightOrRefused(t *testing.T) {
	counts, shortest := map[string]int{}, map[string]string{}
	for seed := *firstSeed; seed < *firstSeed+*histories; seed++ {
		h := &history{author: &author{Rand: rand.New(rand.NewPCG(seed, 0))}, farm: newFarm(), counts: counts}
		fault := h.play()
		if fault == "" {
			continue
		}
		counts[fault]++
		if text := fmt.Sprintf("seed %d\n%s", seed, strings.Join(h.log, "\n")); shortest[fault] == "" || len(text) < len(shortest[fault]) {
			shortest[fault] = text
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%6d %s", counts[kind], kind)
	}
	for _, fault := range slices.Sorted(maps.Keys(shortest)) {
		t.Errorf("%s: %s", fault, shortest[fault])
	}
}

// history is the life of one script in one farm.
type history struct {
	*author
	*farm
	counts map[string]int
	log    []string
	shown  []string // the lines of the script that the log has last shown
	events []string // since the namespaces were last empty

	isRightWork        bool // the farm must not refuse the next start
	hasResumed         bool // the user has accepted values that an empty farm would not have
	hasOtherWork       bool // somebody has edited the script, or steered its namespaces
	hasEnded           bool // the last start has reached the end of the script
	mayReadLaterValues bool // see stopsBeforeNewestWork
}

// fault ends a history.
type fault string

func (h *history) note(format string, args ...any) {
	h.log = append(h.log, fmt.Sprintf(format, args...))
}

func (h *history) fail(kind, format string, args ...any) {
	h.note(format, args...)
	panic(fault(fmt.Sprint(kind, " after ", slices.Compact(slices.Sorted(slices.Values(h.events))))))
}

// play returns the kind of the first fault, or "".
func (h *history) play() (kind string) {
	defer func() {
		if problem := recover(); problem != nil {
			kind = fmt.Sprint(problem)
		}
	}()
	h.omitsIDs, h.hasMessages = h.oneIn(3), h.oneIn(2)
	h.farm.script, h.isRightWork = h.author.script(), true
	for starts := 2 + h.IntN(4); starts > 0; starts-- {
		if starts > 1 && h.oneIn(3) {
			h.patience, h.isKilled = h.IntN(12*h.farm.script.members), h.oneIn(2)
		}
		h.startAndCheck()
		h.patience = math.MaxInt
		h.isRightWork = h.isRightWork && h.farm.script.isNamed()
		for range h.IntN(3) {
			h.happen()
		}
	}
	h.wait(day)
	for name, payments := range h.variables(bank) {
		if payments != "paid" {
			h.fail("paid twice", "%s: %s", name, payments)
		}
	}
	return ""
}

// start runs the script from its top, and returns the values of its named commands, and the index
// at which it has ended.
func (f *farm) start() (values []string, end int, err error) {
	for i, c := range f.script.all() {
		value, err := f.exec(c, false)
		if err != nil {
			return nil, i, err
		}
		if c.id != "" && !c.onlyLooks() {
			values = append(values, value)
		}
	}
	return values, len(f.script.all()), nil
}

// inEmptyFarm is the oracle. The farm is nil if the script fails.
func inEmptyFarm(s script) (*farm, []string) {
	f := newFarm()
	f.script = s
	values, _, err := f.start()
	if err != nil {
		return nil, nil
	}
	return f, values
}

func (h *history) start() (values []string, end int, err error) {
	var lines []string
	for _, c := range h.farm.script.all() {
		lines = append(lines, h.farm.script.line(c))
	}
	if !slices.Equal(lines, h.shown) {
		h.note("\t%s", strings.Join(lines, "\n\t"))
	}
	h.shown, h.mayReadLaterValues = lines, h.mayReadLaterValues || h.stopsBeforeNewestWork()
	values, end, err = h.farm.start()
	h.note("the start ends after %d commands: %v", end, err)
	h.hasEnded = err == nil
	return values, end, err
}

// stopsBeforeNewestWork reports the one exception. The commands that the script repeats in a
// namespace end before the newest work there, and no repeated step or loop follows which the farm
// could refuse. The script then reads later values, itself or by a command with a new ID.
func (h *history) stopsBeforeNewestWork() bool {
	s := h.farm.script
	lacksLast := func(namespace string) bool {
		return h.Ledgers().RanAt(namespace, s.commands[len(s.commands)-1].id) == 0
	}
	hasOtherWork := h.hasOtherWork || !s.isNamed()
	buildsOnOtherWork := hasOtherWork && slices.ContainsFunc(s.namespaces(inGroup), lacksLast)
	return slices.ContainsFunc(s.allNamespaces(), func(namespace string) bool {
		ids := h.changers[namespace]
		isRepeated := func(c command) bool { return slices.Contains(ids, c.id) }
		if !slices.ContainsFunc(s.all(), isRepeated) {
			return false
		}
		isNewest := func(c command) bool { return c.id == ids[len(ids)-1] }
		return !slices.ContainsFunc(s.all(), isNewest) || h.beginsWithOverruledSetup(ids) || buildsOnOtherWork
	})
}

// beginsWithOverruledSetup reports whether a new setup precedes all repeated commands, of which one
// defines the same name again, or that follows other work. The farm sees the end of one script, and
// then the start of an older one that stops before it.
func (h *history) beginsWithOverruledSetup(repeated []string) bool {
	s := h.farm.script
	isDefined := map[string]bool{}
	isAtTop := true
	for _, c := range s.commands {
		isRepeated := slices.Contains(repeated, c.id)
		isAtTop = isAtTop && !isRepeated
		for _, line := range c.cell {
			defines := line.action == define || line.action == declare
			followsSteering := isAtTop && c.id != "" && slices.Contains(h.events, "steered")
			if followsSteering || (defines && isRepeated && isDefined[line.name]) {
				return true
			}
			isDefined[line.name] = isDefined[line.name] || (isAtTop && c.id != "")
		}
	}
	return false
}

func (h *history) startAndCheck() {
	values, end, err := h.start()
	r, isRefused := errors.AsType[*refusal](err)
	switch {
	case errors.Is(err, errInterrupted):
		h.counts["starts that were interrupted"]++
		h.note("the client was killed: %t", h.isKilled)
	case isRefused && h.isRightWork:
		h.fail("right work is refused", "")
	case isRefused:
		h.counts["starts that were refused"]++
		h.patience = math.MaxInt
		h.followAdvice(r, end)
	case h.hasResumed:
	case err != nil:
		h.fail("the script fails", "")
	default:
		h.compare(values, "wrong result")
	}
}

// compare compares a start that has succeeded with the oracle.
func (h *history) compare(values []string, kind string) {
	switch difference := h.differenceFromOracle(values); {
	case difference == "" && h.isRightWork:
		h.counts["starts that were right, and must never be refused"]++
	case difference == "":
		h.counts["other starts that were right"]++
	case h.mayReadLaterValues && !h.isRightWork:
		h.counts["starts that stopped before the newest work, and read later values"]++
	default:
		h.fail(kind, "%s", difference)
	}
}

func (h *history) differenceFromOracle(values []string) string {
	oracle, want := inEmptyFarm(h.farm.script)
	s := h.farm.script
	namespaces := s.allNamespaces()
	guardsCollector := func(c command) bool { return s.isGuard(c) && c.has(collect) }
	if !h.isRightWork && !slices.ContainsFunc(s.commands, guardsCollector) { // it has only single tasks, which are never refused
		namespaces = s.namespaces(inGroup)
	}
	for _, namespace := range namespaces {
		got := h.variables(namespace)
		for name, value := range oracle.variables(namespace) {
			if got[name] != value {
				return fmt.Sprintf("%s in %s is %q, want %s", name, namespace, got[name], value)
			}
		}
	}
	if !slices.Equal(values, want) {
		return fmt.Sprintf("the commands print %q, want %q", values, want)
	}
	return ""
}

// followAdvice takes one of the ways on after the refusal of the command at an index.
func (h *history) followAdvice(r *refusal, index int) {
	switch {
	case r.Anew == nil: // a conflict of the usual kind, such as an ID with other code
		h.counts["refusals of an ID with other work"]++
		h.renameAll()
	case h.oneIn(3):
		h.counts["refusals with a resumption"]++
		h.resume(h.farm.script.all()[index])
	default:
		h.counts["refusals with a new beginning"]++
		h.beginAnew(r.Anew, index)
	}
}

// resume goes on with the present values. The command must then pass without the flag too.
func (h *history) resume(c command) {
	h.events, h.hasResumed = append(h.events, "resume"), true
	for _, resumes := range []bool{true, false} {
		_, err := h.exec(c, resumes)
		h.note("%s, resume %t: %v", c.id, resumes, err)
		if r, isRefused := errors.AsType[*refusal](err); isRefused && r.Anew != nil {
			h.fail("the resumption is refused", "")
		}
	}
}

func (h *history) beginAnew(a *record.Anew, index int) {
	h.note("begin anew: %+v", *a)
	for _, id := range a.Stop {
		h.must(&record.ChangeStep{ID: id, Change: record.StopStep})
	}
	h.wait(2 * time.Minute) // until the messages of a killed client's step stop waiting for its other parts
	h.remove(a.Remove...)
	if a.KeepsID || a.NeedsNewIDs {
		h.rename(func(i int) bool { return i == index || a.NeedsNewIDs })
	}
	h.events = append(h.events, "anew")
	values, _, err := h.start()
	switch {
	case h.hasResumed:
	case err != nil:
		h.fail("the new beginning fails", "")
	default:
		h.compare(values, "wrong result of the new beginning")
	}
}

// rename gives some named commands new IDs.
func (h *history) rename(isChosen func(index int) bool) {
	s := &h.farm.script
	all := s.all()
	for i := range all {
		if all[i].id != "" && isChosen(i) {
			all[i].id = h.newID()
		}
	}
	s.commands, s.analyses = all[:len(s.commands):len(s.commands)], all[len(s.commands):]
}

func (h *history) renameAll() {
	h.note("all IDs are new")
	h.wait(0)
	h.rename(func(int) bool { return true })
	h.events, h.isRightWork, h.hasResumed = append(h.events, "new IDs"), true, false
	h.hasOtherWork, h.mayReadLaterValues, h.hasEnded = false, false, false
}

// happen lets something happen between two starts.
func (h *history) happen() {
	switch h.IntN(8) {
	case 0:
		h.note("the leader changes")
		h.load()
	case 1, 2:
		d := pick(h.author, time.Hour, 9*day, 100*day, 730*day)
		h.note("%d days pass", d/day)
		h.wait(d)
	case 3:
		h.doRightWork()
	case 4, 5:
		h.edit()
	default:
		h.meddle()
	}
}

// doRightWork does something after which the farm must not refuse the script.
func (h *history) doRightWork() {
	s := &h.farm.script
	last := &s.commands[len(s.commands)-1]
	switch h.IntN(6) {
	case 0:
		h.renameAll()
	case 1:
		if last.rounds > 0 {
			last.rounds, h.hasEnded = last.rounds+2, false
			h.isRightWork = h.isRightWork && (s.prefix == "c" || s.analyses == nil) // they run again, but their IDs belong to the originals
			h.events = append(h.events, "more rounds")
		}
	case 2:
		longer := *s
		longer.commands, longer.analyses = append(s.all(), h.guard(*s)), nil
		if oracle, _ := inEmptyFarm(longer); oracle != nil {
			*s, h.events = longer, append(h.events, "appended")
		}
	case 3:
		h.runByHand(command{place: inFirst, cell: cell{{action: look, operand: "x"}}})
	case 4:
		h.runByHand(command{place: pick(h.author, inGroup, inFirst), cell: cell{{action: define, name: "extra", operand: "x", k: h.number()}}})
		h.events = append(h.events, "new variable")
	case 5:
		c := pick(h.author, s.commands...)
		h.wait(0)
		if x := h.StepInfo(c.id, nil); x != nil && c.rounds > 0 {
			h.note("remove loop %s", c.id)
			if h.Ledgers().RanAt(x.Group[0], c.id) == 0 {
				h.releases[c.id]++
			}
			h.do(&record.ChangeStep{ID: c.id, Change: record.RemoveStep})
			h.events = append(h.events, "loop removed")
		}
	}
}

func (h *history) runByHand(c command) {
	_, err := h.exec(c, false)
	h.note("by hand: %s: %v", h.farm.script.line(c), err)
}

// edit changes the script. It keeps its last step or loop, and still works in an empty farm.
func (h *history) edit() {
	s := h.farm.script
	s.commands = slices.Clone(s.commands)
	i := h.IntN(len(s.commands))
	c, isLast := &s.commands[i], i == len(s.commands)-1
	kind := pick(h.author, "edited", "edited", "renamed", "inserted", "deleted", "swapped", "more rounds")
	switch {
	case kind == "edited" && c.cell[0].k != 0:
		c.cell = slices.Clone(c.cell)
		c.cell[0].k = h.number()
		if c.id != "" && !h.oneIn(4) {
			c.id, kind = h.newID(), "renamed"
		}
	case kind == "renamed":
		c.id = h.newID()
	case kind == "inserted":
		inserted := h.command()
		s.commands = slices.Insert(s.commands, i, inserted)
		addsVariable := inserted.cell[0].name == "z" // like a look, it sees the end of the script
		h.mayReadLaterValues = h.mayReadLaterValues || addsVariable
	case kind == "deleted" && !isLast:
		s.commands = slices.Delete(s.commands, i, i+1)
	case kind == "swapped" && i+2 < len(s.commands):
		s.commands[i], s.commands[i+1] = s.commands[i+1], s.commands[i]
	case kind == "more rounds" && c.rounds > 0:
		c.rounds++
	default:
		return
	}
	if oracle, _ := inEmptyFarm(s); oracle != nil {
		h.farm.script, h.isRightWork, h.events = s, false, append(h.events, kind)
		h.hasOtherWork = true
	}
}

// meddle changes the namespaces of the script.
func (h *history) meddle() {
	s := &h.farm.script
	name, wasRight := pick(h.author, s.allNamespaces()...), h.isRightWork
	kind := pick(h.author, "steered", "steered", "removed one", "removed all", "undone", "restored", "forked", "imported")
	h.isRightWork, h.events = false, append(h.events, kind)
	if kind != "steered" {
		h.wait(0)
	}
	switch kind {
	case "steered":
		h.hasOtherWork = true
		change := statement{action: pick(h.author, define, update), name: pick(h.author, "x", "y", "rate"), operand: "0", k: h.number()}
		h.runByHand(command{place: pick(h.author, inGroup, inFirst), cell: cell{change}, isSet: change.action == define && h.oneIn(2)})
	case "removed one":
		h.note("remove %s", name)
		h.remove(name)
	case "removed all":
		h.note("remove all")
		h.remove(s.allNamespaces()...)
		if !h.hasMessages {
			h.isRightWork, h.hasResumed, h.mayReadLaterValues = s.prefix == "c", false, false // the originals of forks keep their IDs
		}
	case "undone":
		h.undo(s.all()[len(s.all())-1].id)
	case "restored":
		if n := h.Namespace(name); n != nil && n.Version > 1 {
			version := 1 + h.Uint64N(n.Version-1)
			h.note("restore version %d of %d in %s: %t", version, n.Version, name, h.change(name, record.Restore, record.RestoreBody(version)))
		}
	case "imported":
		h.note("export, remove and import %s", name)
		if e := h.export(name); e != nil {
			h.change(name, record.Drop, []byte{1})
			h.importInto(name, e)
		}
		h.isRightWork = wasRight && h.hasEnded
	case "forked":
		if h.hasMessages && !s.isNamed() { // no command knows the fork of its collector, and so none notices other work there
			return
		}
		h.note("fork all")
		for _, from := range s.allNamespaces() {
			h.change("f"+from, record.Fork, record.ForkBody(from))
			h.changers["f"+from] = slices.Clone(h.changers[from])
		}
		s.prefix = "f" + s.prefix
		h.isRightWork = wasRight && h.hasEnded
	}
}

func (h *history) undo(id string) {
	r := h.do(&record.ChangeStep{ID: id, Change: record.UndoStep})
	h.note("undo %s: %s", id, r.Detail)
	if r.Code != record.OK {
		return
	}
	h.wait(0)
	x := h.StepDetails(id, nil)
	for _, position := range x.Changed {
		h.change(x.Group[position], record.Restore, record.UndoBody(id))
	}
}
