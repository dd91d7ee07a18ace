package tasks

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/chunk/bundle"
)

// The farm keeps a history of each loop, which protobuf calls its journal: the end of its output,
// its values, its warnings and its files. After a crash or a failure, the rounds since the last
// store are dropped and run again, so the output can have a round twice.

// outputPoll is the interval at which LoopOutput asks a running loop for more.
const outputPoll = 100 * time.Millisecond

// missingOutput is the note for a gap in the output of a loop.
const missingOutput = "some output is missing here, because farm keeps only the end of a loop's output, " +
	"for a limited time, and from feature level 10 on"

// LoopText is the output of a loop's task on one stream, or a note of farm about that output.
type LoopText struct {
	Round     int
	Namespace string // empty for a subtask outside namespaces, and for most notes
	Text      string
	Stderr    bool
	Note      bool // the text is a sentence of farm, for example that rounds will repeat
}

// LoopOutputOptions are the options of Client.LoopOutput.
type LoopOutputOptions struct {
	Follow bool // continue until the loop has ended, failed or stopped
	Last   int  // unless it is 0, begin with at most so many of the latest texts
}

// LoopOutput returns the output of a loop's tasks and messages, in the order in which these tasks
// have ended. The farm keeps only its end, and a note marks each gap. If the loop has already
// succeeded or stopped, the standard output of dropped rounds is left out.
func (c *Client) LoopOutput(ctx context.Context, id string, o LoopOutputOptions) iter.Seq2[LoopText, error] {
	return func(yield func(LoopText, error) bool) {
		err := c.readOutput(ctx, id, o, func(t LoopText) bool { return yield(t, nil) })
		if err != nil {
			yield(LoopText{}, err)
		}
	}
}

func (c *Client) readOutput(ctx context.Context, id string, o LoopOutputOptions, yield func(LoopText) bool) error {
	q := &api.JournalQuery{Output: true, LastEntries: uint64(max(o.Last, 0))}
	for pages := 1; ; pages++ {
		record, err := c.readLoopHistory(ctx, id, q)
		if err != nil {
			return err
		}
		page := record.GetJournal()
		hasEnded := State(record.State) == Succeeded || State(record.State) == Cancelled
		// The note about dropped rounds follows their output, so leaving that out takes all pages.
		omitsDropped := pages == 1 && hasEnded && page != nil
		if omitsDropped {
			if err := c.extendOutput(ctx, id, page); err != nil {
				return err
			}
			page.Output = withoutDroppedRounds(page.Output)
		}
		// With LastEntries, the user has asked to skip the beginning.
		hasGap := page.GetFirstEntry() > q.FromEntry && q.LastEntries == 0
		if hasGap && !yield(LoopText{Note: true, Text: missingOutput}) {
			return nil
		}
		for _, entry := range page.GetOutput() {
			if !yield(newLoopText(entry, omitsDropped)) {
				return nil
			}
		}
		q = &api.JournalQuery{Output: true, FromEntry: page.GetNextEntry()}
		if page.GetMoreOutput() && (o.Follow || pages < maxOutputPages) {
			continue // read the next page at once
		}
		if !o.Follow || State(record.State) != Running {
			return nil
		}
		select {
		case <-time.After(outputPoll):
		case <-ctx.Done(): // the next request returns the error
		}
	}
}

// maxOutputPages ends the reading of a loop that prints faster than the client reads. This number
// of answers holds much more than the farm keeps.
const maxOutputPages = 16

// extendOutput appends the following pages to a page. It stops before a gap.
func (c *Client) extendOutput(ctx context.Context, id string, page *api.LoopJournal) error {
	for pages := 1; page.MoreOutput && pages < maxOutputPages; pages++ {
		record, err := c.readLoopHistory(ctx, id, &api.JournalQuery{Output: true, FromEntry: page.NextEntry})
		next := record.GetJournal()
		if err != nil || next.GetFirstEntry() != page.NextEntry {
			return err
		}
		page.Output = append(page.Output, next.Output...)
		page.NextEntry, page.MoreOutput = next.NextEntry, next.MoreOutput
	}
	return nil
}

// withoutDroppedRounds removes the standard output of the rounds that a later note has dropped.
// Standard error stays, because it can explain the drop.
func withoutDroppedRounds(entries []*api.LoopEntry) (kept []*api.LoopEntry) {
	lastStoredRound := uint64(math.MaxUint64) // the last round that counts; later ones were dropped
	for _, entry := range slices.Backward(entries) {
		if entry.Kind == "dropped" {
			lastStoredRound = entry.Round
		}
		if entry.Kind != "stdout" || entry.Round <= lastStoredRound {
			kept = append(kept, entry)
		}
	}
	slices.Reverse(kept)
	return kept
}

func newLoopText(entry *api.LoopEntry, omitsDropped bool) LoopText {
	t := LoopText{Round: int(entry.Round), Namespace: entry.Namespace, Text: string(entry.Text), Stderr: entry.Kind == "stderr"}
	switch entry.Kind {
	case "cut":
		t.Note, t.Text = true, placeInLoop(entry)+": a part of the output is missing, because the task printed more than farm keeps"
	case "changed": // other work has changed the loop's variables, and the text says so
		t.Note = true
	case "dropped":
		t.Note, t.Text = true, fmt.Sprintf("the rounds after round %d were dropped, so their output above does not count, and they run again", entry.Round)
		if omitsDropped {
			t.Text = fmt.Sprintf("the rounds after round %d were dropped here, so their standard output is left out", entry.Round)
		}
	}
	return t
}

func placeInLoop(e *api.LoopEntry) string {
	if e.Namespace == "" {
		return fmt.Sprint("round ", e.Round)
	}
	return fmt.Sprintf("round %d, %s", e.Round, e.Namespace)
}

// LoopValue is the value of the first namespace's task in a round.
type LoopValue struct {
	Round int
	Value float64
}

// LoopValues returns the values of the first namespace's task, as far as they are numbers. It
// returns at most 1,000 evenly spaced rounds and the newest one, and none that has run below
// feature level 10.
func (c *Client) LoopValues(ctx context.Context, id string) (series []LoopValue, err error) {
	record, err := c.readLoopHistory(ctx, id, &api.JournalQuery{Series: true})
	for i, round := range record.GetJournal().GetSeriesRounds() {
		series = append(series, LoopValue{int(round), record.Journal.SeriesValues[i]})
	}
	return series, err
}

// readLoopHistory returns a loop without details, but with the lists of a query.
func (c *Client) readLoopHistory(ctx context.Context, id string, q *api.JournalQuery) (*api.Step, error) {
	q.KnowsGaveWay, q.KnowsChanges = true, true // for nodes of release 0.12
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetStep{GetStep: &api.GetStep{Id: id, Journal: q}}})
	if err == nil && r.GetStep().GetRounds() == 0 {
		return nil, fmt.Errorf("%w: there is no loop %s", ErrNotFound, id)
	}
	return r.GetStep(), err
}

// RetryLoop continues a stopped or failed loop with its own code and options, and does not wait for
// its end. Only the token that has started the loop can do that.
func (c *Client) RetryLoop(ctx context.Context, id string) (*Loop, error) {
	if err := c.awaitCatchUp(ctx, id); err != nil {
		return nil, err
	}
	record, err := c.changeLoop(ctx, id, api.ChangeStep_RESUME)
	if err != nil {
		return nil, err
	}
	return newLoop(record), nil
}

// readHistory fills the fields that come from the loop's history.
func (l *Loop) readHistory(record *api.Step) {
	l.Value, l.ValueRound = record.Value, int(record.ValueRound)
	l.Steerable, l.Steering = record.Steerable, record.Steering
	l.KeepFiles, l.FileBytes, l.OutputBytes = record.KeepsFiles, int64(record.FileBytes), int64(record.OutputBytes)
	l.FilesLostRound = int(max(record.FilesLostRound, record.FilesGaveWayRound))
	for _, e := range record.Warnings {
		l.RoundWarnings = append(l.RoundWarnings, roundWarning(record.Id, e))
	}
}

// roundWarning returns the text for a warning in a loop's history.
func roundWarning(id string, entry *api.LoopEntry) string {
	subject := strings.TrimPrefix(text.Valid(string(entry.Text)), "warning: ")
	isDiscarded := entry.Kind == "discarded" || entry.Kind == "discarded-by-message"
	switch {
	case entry.Kind == "more":
		return fmt.Sprintf(`warning: loop %s has further warnings from round %d on; "farm logs %[1]s" has the printed ones`, id, entry.Round)
	case isDiscarded && strings.HasPrefix(subject, bundle.InHome):
		subject = fmt.Sprintf("farm has discarded the files in the private HOME, such as %q; it keeps only files in the current folder", subject)
	case entry.Kind == "discarded":
		subject = fmt.Sprintf("farm has discarded the created files, such as %q; to get them, start the loop with --out-dir or --keep-files (KeepFiles)", subject)
	case isDiscarded:
		subject = fmt.Sprintf("farm has discarded the files of a message, such as %q; with --out-dir or --keep-files (KeepFiles), it keeps those of the messages within the group", subject)
	}
	return fmt.Sprintf("warning: loop %s, %s: %s", id, placeInLoop(entry), subject)
}
