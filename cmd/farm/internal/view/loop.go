package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"farm/internal/work/group"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// LoopJSON is a step with rounds.
type LoopJSON struct {
	ID         string `json:"id" about:"ID of the loop"`
	State      string `json:"state" about:"running, succeeded, failed, or cancelled for a stopped loop, which can continue"`
	Namespaces string `json:"namespaces" about:"its group, as a selection"`
	Work       string `json:"work" about:"beginning of its code, or its method"`
	Rounds     int    `json:"rounds" about:"greatest number of rounds"`
	Done       int    `json:"done" about:"number of complete rounds"`
	Agreed     bool   `json:"agreed" about:"whether all namespaces have voted to stop"`
	Stopping   bool   `json:"stopping" about:"whether the loop stops after the present round"`
	Problem    string `json:"problem,omitempty" about:"reason why the loop has failed or waits"`
	Started    string `json:"started" about:"time of its start"`
	Changed    string `json:"changed" about:"time of its last progress"`

	FailedRound   int     `json:"failed_round,omitempty" about:"round in which a failed loop has failed"`
	StoreEvery    float64 `json:"store_every,omitempty" about:"seconds between two stores; done counts only stored rounds. A loop that stores each task lacks this field and the following ones"`
	RunningRound  int     `json:"running_round,omitempty" about:"newest round that has begun; it falls after a loss"`
	Storing       bool    `json:"storing,omitempty" about:"whether a store is under way"`
	Stored        string  `json:"stored,omitempty" about:"time of the last store"`
	Losses        int     `json:"losses,omitempty" about:"how often the rounds since the last store had to be repeated"`
	LastLoss      string  `json:"last_loss,omitempty" about:"cause of the newest loss"`
	StoresBecause string  `json:"stores_because,omitempty" about:"reason why recent rounds were stored before their time"`

	// The remaining fields come from the history of the loop. "farm status" (StatusJSON) omits them,
	// except that its list finished_loops has FileBytes, FilesLostRound and OutputBytes. The about
	// text of Value tells users so by position, so keep these three fields last.
	Value          json.RawMessage `json:"value,omitempty" about:"newest value of the first namespace's cell. The status lacks the fields from here on, except for the last three in finished_loops"`
	ValueShown     string          `json:"value_shown,omitempty" about:"text in place of a value that is long, or that JSON cannot represent"`
	ValueRound     int             `json:"value_round,omitempty" about:"round of that value"`
	Series         []LoopPointJSON `json:"series,omitempty" about:"that value in at most 1,000 evenly spaced rounds and the newest one, if it is a number; only from show and wait"`
	Warnings       []string        `json:"warnings,omitempty" about:"first occurrence of each warning of its tasks"`
	Steering       []string        `json:"steering,omitempty" about:"last 8 changes by other work while the loop ran, each with its round"`
	FileBytes      int64           `json:"file_bytes,omitempty" about:"size of the created files that the farm keeps"`
	FilesLostRound int             `json:"files_lost_round,omitempty" about:"files of the rounds up to this one can be missing"`
	OutputBytes    int64           `json:"output_bytes,omitempty" about:"space that the farm uses for its output"`
}

// Loop returns the JSON of a loop.
func Loop(l *tasks.Loop) LoopJSON {
	j := LoopJSON{
		ID: l.ID, State: string(l.State), Namespaces: group.Selection(l.Namespaces), Work: l.Work,
		Rounds: l.Rounds, Done: l.Done, Agreed: l.Agreed, Stopping: l.Stopping,
		Problem: l.Problem, Started: Time(l.Started), Changed: Time(l.Changed),
		FailedRound: l.FailedRound, StoreEvery: l.StoreEvery.Seconds(), RunningRound: l.RunningRound,
		Storing: l.Storing, Stored: Time(l.Stored),
		Losses: l.Losses, LastLoss: l.LastLoss, StoresBecause: l.StoresBecause,
	}
	j.addLoopHistory(l)
	return j
}

// ParseRounds reads the value of --rounds. It refuses 0, which would run a plain step once.
func ParseRounds(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, errors.New("is not a number of rounds, such as 1 or 1000")
	}
	return n, nil
}

// ParseStoreEvery reads the value of --store-every. It refuses 0, which would be the default.
func ParseStoreEvery(text string) (time.Duration, error) {
	d, err := taskopts.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, errors.New("is not a positive time, such as 30s or 5m")
	}
	return d, nil
}

// LoopProgress returns the text after the progress bar of a loop, which ends with numbers such as
// "3/10". figures has the rate and the remaining time, and can be empty.
func LoopProgress(l *tasks.Loop, figures string) string {
	switch {
	case l.Problem != "":
		return "rounds; " + l.Problem
	case l.Stopping:
		return "rounds; the loop stops after this round"
	case figures != "":
		return "rounds, " + figures
	}
	return "rounds of loop " + l.ID
}

// LoopSummary returns one line with the state of a loop.
func LoopSummary(l *tasks.Loop) string {
	switch {
	case hasUnstoredRounds(l):
		return unstoredSummary(l)
	case l.State == tasks.Failed:
		return fmt.Sprintf("loop %s has failed in round %d of %d", l.ID, l.Done+1, l.Rounds)
	case l.State == tasks.Cancelled:
		return fmt.Sprintf("loop %s has stopped after round %d of %d", l.ID, l.Done, l.Rounds)
	case l.State == tasks.Succeeded && l.Agreed:
		return fmt.Sprintf("loop %s has ended after round %d, in which all namespaces voted to stop", l.ID, l.Done)
	case l.State == tasks.Succeeded:
		return fmt.Sprintf("loop %s has ended after round %d of %d", l.ID, l.Done, l.Rounds)
	case l.Stopping && l.StoreEvery > 0:
		return fmt.Sprintf("loop %s will stop after round %d of %d at the earliest", l.ID, l.Done+1, l.Rounds)
	case l.Stopping:
		return fmt.Sprintf("loop %s will stop after round %d of %d", l.ID, l.Done+1, l.Rounds)
	}
	return fmt.Sprintf("loop %s runs round %d of %d", l.ID, l.Done+1, l.Rounds)
}

// LoopWarning returns a warning for a user who runs other code in the named namespaces, or "". It
// warns if one of them belongs to a loop that has failed, or that runs but is not Steerable. A
// steerable loop lets other code wait for the end of a round, so that code sees whole rounds. The
// warning is only advice, so LoopWarning fails only if the farm does not answer.
//
// id is the ID of the other code, and can be empty. Code that has already succeeded with that ID
// gets no warning, because farm skips it. That happens to the setup of a script that starts again.
func LoopWarning(ctx context.Context, c *tasks.Client, id string, names []string) (string, error) {
	loops, err := c.Loops(ctx)
	if errors.Is(err, tasks.ErrUnavailable) {
		return "", err
	}
	sorted := slices.Sorted(slices.Values(names))
	isNamed := func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	}
	for _, l := range loops { // Loops returns only running, failed and cancelled loops
		if l.State != tasks.Cancelled && !l.Steerable && slices.ContainsFunc(l.Namespaces, isNamed) {
			if hasRun(ctx, c, id, names) {
				return "", nil
			}
			return otherCodeWarning(l), nil
		}
	}
	return "", nil
}

// hasRun reports whether the work with an ID has run in the first and the last namespace.
func hasRun(ctx context.Context, c *tasks.Client, id string, names []string) bool {
	hasRunIn := func(name string) bool {
		found, _ := c.Namespace(name).HasRun(ctx, id) // without an answer, the warning stays
		return found
	}
	return id != "" && hasRunIn(names[0]) && hasRunIn(names[len(names)-1])
}

// otherCodeWarning returns the text of LoopWarning.
func otherCodeWarning(l *tasks.Loop) string {
	const unfinishedRound = "warning: %s, so new code sees and changes the values of an unfinished round"
	switch {
	case l.StoreEvery > 0 && l.State == tasks.Running:
		const text = "warning: loop %s runs in these namespaces, so new code waits for a store, and its changes affect the later rounds"
		return fmt.Sprintf(text, l.ID)
	case hasUnstoredRounds(l):
		return "warning: " + LoopSummary(l)
	case l.State == tasks.Failed && l.StoreEvery > 0 && l.RunningRound == l.Done:
		return "" // no round has begun since the last store, so nothing of the failed round is left
	case l.State == tasks.Failed && l.Messages > 0:
		// Otherwise a repair with --messages would wait without any explanation.
		return fmt.Sprintf(unfinishedRound+"; the loop withholds messages until it continues, and a new message with the same sender and receiver waits behind them",
			LoopSummary(l))
	}
	return fmt.Sprintf(unfinishedRound, LoopSummary(l))
}
