package view

import (
	"fmt"
	"strings"
	"unicode"

	"farm/tasks"
)

// This file has the texts about the stores of loops. A loop with StoreEvery runs its rounds in the
// memory of its workers, and makes them durable at that interval. Loop.Done counts only the stored
// rounds. After a loss, such as the crash of a worker, the loop repeats the rounds since its last
// store.

// hasUnstoredRounds reports whether a loop has run rounds that its namespaces do not show yet, or
// has failed after such rounds. Round Done+1 directly follows the last store, so it does not count
// before its own store begins.
func hasUnstoredRounds(l *tasks.Loop) bool {
	switch {
	case l.StoreEvery == 0:
		return false
	case l.State == tasks.Failed:
		return l.FailedRound > l.Done+1
	}
	return l.State == tasks.Running && (l.Storing || l.RunningRound > l.Done+1)
}

// unstoredSummary is LoopSummary for a loop with unstored rounds.
func unstoredSummary(l *tasks.Loop) string {
	verb, round := "runs", l.RunningRound
	switch {
	case l.State == tasks.Failed:
		verb, round = "has failed in", l.FailedRound
	case l.Stopping && l.Storing:
		verb = "will stop after storing"
	case l.Stopping:
		verb = "will stop after storing at least" // the farm learns the running round only now and then
	case l.Storing:
		verb = "stores"
	}
	return fmt.Sprintf("loop %s %s round %d of %d; the namespaces show round %d", l.ID, verb, round, l.Rounds, l.Done)
}

// LoopStores describes the stores of a loop for "farm task show". It returns "" if each task
// stores.
func LoopStores(l *tasks.Loop) string {
	if l.StoreEvery == 0 {
		return ""
	}
	text := fmt.Sprint("every ", l.StoreEvery)
	if !l.Stored.IsZero() {
		text += fmt.Sprintf("; round %d was stored at %s", l.Done, Time(l.Stored))
	}
	if l.StoresBecause != "" {
		text += "; recent rounds were stored sooner, because " + l.StoresBecause
	}
	return text
}

// LoopLosses describes the losses of a loop, or returns "".
func LoopLosses(l *tasks.Loop) string {
	if l.Losses == 0 {
		return ""
	}
	return fmt.Sprintf("%d; the newest: %s", l.Losses, l.LastLoss)
}

// maxReportedReasons limits the reasons for early stores that one LoopNews tells.
const maxReportedReasons = 10

// LoopNews finds the new events of a loop for a user who waits for it. The zero value is ready.
type LoopNews struct {
	// OwnStop, unless it is nil, returns the line for a loop that is about to stop, or "" for the
	// usual line.
	OwnStop func(*tasks.Loop) string

	hasBegun     bool            // Next has been called
	losses       int             // the newest value of Loop.Losses that is no news
	seenReasons  map[string]bool // the values of StoresBecause that the user has seen, without their digits
	reportedStop bool
	seenLines    map[string]bool // the lines that Untold has returned
}

// Next returns the lines for the events since the last call. Losses before the first call are no
// news.
func (n *LoopNews) Next(l *tasks.Loop) (lines []string) {
	if !n.hasBegun {
		n.hasBegun = true
		n.losses = l.Losses
		n.seenReasons = map[string]bool{}
	}
	if !l.HasDefaultInterval { // only a user who has set --store-every hears about stores
		lines = n.newsOfStores(l)
	}
	if line := n.stopLine(l); line != "" && !n.reportedStop {
		n.reportedStop = true
		lines = append(lines, line)
	}
	return append(lines, n.Untold(l.RoundWarnings)...)
}

// Untold returns the lines that neither Next nor Untold has returned before.
func (n *LoopNews) Untold(lines []string) (untold []string) {
	if n.seenLines == nil {
		n.seenLines = map[string]bool{}
	}
	for _, line := range lines {
		if !n.seenLines[line] {
			n.seenLines[line] = true
			untold = append(untold, line)
		}
	}
	return untold
}

// newsOfStores returns the lines for new losses, and for new reasons to store early.
func (n *LoopNews) newsOfStores(l *tasks.Loop) (lines []string) {
	if l.Losses > n.losses {
		n.losses = l.Losses
		lines = append(lines, fmt.Sprintf("loop %s repeats the rounds since its last store: %s", l.ID, l.LastLoss))
	}
	// A reason can contain sizes of memory, which change with each round. So compare the reasons
	// without their digits.
	reason := strings.Join(strings.FieldsFunc(l.StoresBecause, unicode.IsDigit), "")
	isNewReason := reason != "" && !n.seenReasons[reason]
	if isNewReason && len(n.seenReasons) < maxReportedReasons {
		n.seenReasons[reason] = true
		lines = append(lines, fmt.Sprintf("loop %s stores more often than every %v, because %s", l.ID, l.StoreEvery, l.StoresBecause))
	}
	return lines
}

// stopLine returns the line for a loop that stores before it stops, or "".
func (n *LoopNews) stopLine(l *tasks.Loop) (line string) {
	if !l.Stopping || l.StoreEvery == 0 || l.State != tasks.Running {
		return ""
	}
	if n.OwnStop != nil {
		line = n.OwnStop(l)
	}
	if line == "" && hasUnstoredRounds(l) {
		line = fmt.Sprintf("loop %s stores at least round %d before it stops", l.ID, l.RunningRound)
	}
	return line
}
