package scheduler_test

import . "farm/scheduler/record"

// samplesLoop is the ID of the loop of emptySamples, and the name of its namespace.
const samplesLoop = "samples"

// emptySamples is a script that prepares a namespace, runs a loop there, gives the variable its
// first content again, and repeats the command of the loop. The last cell can repeat the setup.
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

const wrongRefusal faultKind = "the refusal of a loop does not depend on its setup"
