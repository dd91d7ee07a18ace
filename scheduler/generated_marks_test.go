package scheduler_test

import (
	"slices"
	"strings"

	. "farm/scheduler"
)

// samplesLoop is the ID of the loop of emptySamples, and the name of its namespace.
const samplesLoop = "samples"

// emptySamples is a script that prepares a namespace, runs a loop there, gives the variable its first
// content again, and repeats the command of the loop. The last cell can repeat the setup.
func (h *history) emptySamples() bool {
	if h.s.Namespace(samplesLoop) != nil || h.s.StepInfo(samplesLoop, nil) != nil {
		return false
	}
	put := func(content string) bool {
		t := h.s.Head(samplesLoop)
		if t == nil || !h.canReport(t) {
			return false
		}
		a := h.newAttempt(t)
		a.Delta = Delta{Put: []Item{{Key: "v/samples", Value: []byte(content)}}}
		return a.deliver() && t.State == Succeeded
	}
	loop := &OpenStep{ID: samplesLoop, Group: []string{samplesLoop}, Rounds: 1, Task: cell("", "")}
	h.chooseRounds(loop)
	last := cell("samples-last", samplesLoop)
	repeatsSetup := h.roll("same code", 2) == 0
	if !repeatsSetup {
		last.Body = []byte("\x0a\x01y")
	}
	isDrawn := h.request(cell("samples-setup", samplesLoop)) && put("none") && h.request(loop) && put("some")
	if !isDrawn || !h.request(last) || !put("none") {
		return false
	}
	hasEnded := h.s.StepInfo(samplesLoop, nil).State == Succeeded
	h.request(loop)
	if isRefused := h.answers[len(h.answers)-1] == Conflict; hasEnded && isRefused != repeatsSetup {
		h.fail(wrongRefusal, "the setup has run again: %v, but the loop is refused: %v", repeatsSetup, isRefused)
	}
	return true
}

const (
	wrongRefusal faultKind = "the refusal of a loop does not depend on its setup"
	silentChange faultKind = "a loop does not name a variable that a set has changed"
)

// markedVariables are the variables that sets change.
var markedVariables = []string{"v/a", "v/b"}

// markWatch checks that a loop names the sets in its namespaces, whether it uses their variables or not.
type markWatch struct {
	loops map[string]*watchedLoop
}

// watchedLoop has all contents that the variables of a group have had since its loop began. A variable
// that was missing at some time has no entry, because its return is no change.
type watchedLoop struct {
	began    int64
	contents map[[2]string][]string // by namespace and key
}

func (w *markWatch) follow(h *history, e *event) {
	if c, opens := e.command.(*OpenStep); opens && e.result.Code == OK && c.Rounds > 0 {
		w.open(h, c)
	}
	for id, l := range w.loops {
		if x := h.s.StepInfo(id, nil); x == nil || x.Began != l.began || x.Undone {
			delete(w.loops, id)
			continue
		}
		for variable, contents := range l.contents {
			content, exists := contentOf(h, variable)
			switch {
			case !exists:
				delete(l.contents, variable)
			case !slices.Contains(contents, content):
				l.contents[variable] = append(contents, content)
				l.checkChange(h, e, id, variable[0])
			}
		}
	}
}

func (w *markWatch) open(h *history, c *OpenStep) {
	x := h.s.StepInfo(c.ID, nil)
	if x == nil || x.Began != h.s.Clock || w.loops[c.ID] != nil {
		return
	}
	l := &watchedLoop{began: x.Began, contents: map[[2]string][]string{}}
	for _, name := range x.Group {
		for _, key := range markedVariables {
			if content, exists := contentOf(h, [2]string{name, key}); exists {
				l.contents[[2]string{name, key}] = []string{content}
			}
		}
	}
	w.loops[c.ID] = l
}

func contentOf(h *history, variable [2]string) (content string, exists bool) {
	it, _, exists := h.s.Stored(variable[0], variable[1])
	if it.Manifest != nil {
		return string(it.Manifest.AppendTo(nil)), exists
	}
	return string(it.Value), exists
}

// checkChange follows a new content in a namespace. It applies if the event was a set, and nothing else.
func (l *watchedLoop) checkChange(h *history, e *event, id, namespace string) {
	c, submits := e.command.(*Submit)
	isSet := submits && c.Namespace == namespace && slices.Contains([]Kind{Patch, PatchChunks}, c.Kind)
	if !isSet || h.s.History(namespace)[0].Task != c.ID || !slices.Contains(h.s.LoopsIn(namespace, nil), id) {
		return
	}
	isSteering := func(entry JournalEntry) bool { return strings.Contains(entry.Text, "a set has changed") }
	x := h.s.StepDetails(id, nil)
	isNamed := x.Changes != "" || slices.ContainsFunc(h.s.Journal(id, nil, JournalQuery{}).Warnings, isSteering)
	mayFollow := h.s.Membership(namespace).Loop == id || x.State == Failed // its journal can wait for a portion
	if !isNamed && x.Done > 0 && !(mayFollow && h.isPortionDue()) {
		h.fail(silentChange, "loop %s says nothing of the set %s in %s", id, c.ID, namespace)
	}
}
