package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
	"farm/tasks"
)

// A bulk change retries, cancels or removes all tasks that match a filter. The page "confirm"
// counts these tasks, the action startChange runs the change in the background, and the page
// "change" shows its progress. A caution is a fact that speaks against the retry of a task.

const (
	// MaxBulkChanges is the number of changes of all matching tasks that a token can run at once.
	MaxBulkChanges = 4

	maxRecounted = 1000 // queued tasks up to which a count is exact
	maxRefusals  = 10   // reasons for refused tasks that a change keeps
)

// bulkVerb is a change that applies to all tasks of a filter.
type bulkVerb struct {
	Label, Past, Effect string
	states              []tasks.State // the first one is the default
	HasCautions         bool          // the verb itself leaves out the tasks with cautions
	apply               func(*tasks.Client, context.Context, tasks.Filter) iter.Seq2[string, error]
}

var bulkVerbs = []bulkVerb{
	{Label: "Retry", Past: "retried", Effect: "They run again, with all their retries.",
		states: []tasks.State{tasks.Failed, tasks.Unheard, tasks.Cancelled}, HasCautions: true, apply: (*tasks.Client).RetryAll},
	{Label: "Cancel", Past: "cancelled", Effect: "You can retry them later.",
		states: []tasks.State{tasks.Queued, tasks.Running}, apply: (*tasks.Client).CancelAll},
	{Label: "Remove", Past: "removed", Effect: "Their inputs and output are lost for good, and their IDs no longer prevent duplicates. Only a job keeps its own, for a retry.",
		states: []tasks.State{tasks.Failed, tasks.Unheard, tasks.Unconfirmed, tasks.Cancelled}, apply: (*tasks.Client).DropAll},
}

func (b bulkVerb) name() string { return strings.ToLower(b.Label) }

// bulkLinks returns the changes that suit a filter.
func bulkLinks(form filterForm) (links []anchor) {
	for _, verb := range bulkVerbs {
		state := tasks.State(form["state"])
		if state == "" {
			state = verb.states[0]
		}
		if slices.Contains(verb.states, state) {
			links = append(links, anchor{fmt.Sprintf("%s all %s…", verb.Label, state), address(form.With("state", state).At("confirm"), "verb", verb.name())})
		}
	}
	return links
}

// bulkRequest is a verb with its tasks.
type bulkRequest struct {
	Verb   bulkVerb
	Form   filterForm
	filter tasks.Filter
}

func (v *visit) bulkRequest(now time.Time) (r bulkRequest, err error) {
	r.Form = newFilterForm(v.args)
	if r.filter, err = r.Form.parse(now); err != nil {
		return r, err
	}
	for _, r.Verb = range bulkVerbs {
		if r.Verb.name() == v.arg("verb") && slices.Contains(r.Verb.states, r.filter.State) {
			if r.Verb.HasCautions {
				r.filter.Accept = v.args["accept"]
			} else if r.filter.State == tasks.Failed {
				// Unheard leaves out the failed calls whose callers know of the failure, because
				// their IDs could run again after a removal.
				r.filter.State = tasks.Unheard
			}
			return r, nil
		}
	}
	return r, fmt.Errorf("%w: %.40q does not apply to tasks in the state %q", tasks.ErrInvalid, v.arg("verb"), r.filter.State)
}

// freeze ends the filter's range of times now, so that the change spares tasks that arrive after
// the user has seen the count.
func (r *bulkRequest) freeze(now time.Time) {
	if r.filter.Until.IsZero() || r.filter.Until.After(now) {
		r.filter.Until = now
	}
	r.Form = r.Form.With("until", r.filter.Until.UTC().Format(time.RFC3339Nano))
	if !r.filter.Since.IsZero() {
		r.Form = r.Form.With("since", r.filter.Since.UTC().Format(time.RFC3339Nano))
	}
}

func (r *bulkRequest) at(page string) string { return address(r.Form.At(page), "verb", r.Verb.name()) }

func (r *bulkRequest) command() string {
	flags := r.Form.With("state", r.filter.State).flags()
	for _, code := range r.filter.Accept {
		flags = append(flags, "--accept", code)
	}
	return command("task "+r.Verb.name(), flags...)
}

type confirmData struct {
	bulkRequest
	Count           *tasks.MatchCount
	Cautions        []string // that the user can accept
	Timers          int      // of objects, among the queued tasks
	Rough           bool     // the count can be some seconds old
	Start, Continue string   // addresses
}

func confirmPage(ctx context.Context, v *visit) (*screen, error) {
	farm, err := v.client.Overview(ctx) // for the time of the farm, which can differ from this clock
	if err != nil {
		return nil, err
	}
	r, err := v.bulkRequest(farm.Time)
	if err != nil {
		return nil, err
	}
	d := confirmData{bulkRequest: r, Cautions: caution.Acceptable()}
	r.freeze(farm.Time)
	// A long count takes several requests. before has the part that is already counted.
	before := v.counts.get(v.arg("counted"))
	if d.Count, err = v.client.Count(ctx, r.filter, before.Next); err != nil {
		return nil, err
	}
	if r.filter.State == tasks.Queued && r.filter.ErrorText == "" {
		if err := d.recount(ctx, v.client, r.filter); err != nil {
			return nil, err
		}
	}
	if d.Timers, err = queuedTimers(ctx, v.client, r.filter); err != nil {
		return nil, err
	}
	d.Count.Tasks += before.Tasks
	d.Count.Examined += before.Examined
	d.Start = address(r.at("change-start"), "expected", d.Count.Tasks)
	if d.Count.Next != "" {
		d.Continue = address(r.at("confirm"), "counted", v.counts.add(*d.Count))
	}
	return &screen{Title: r.Verb.Label + " tasks", Command: r.command(), Data: d}, nil
}

// queuedTimers counts the timers of objects that a filter of queued tasks selects.
func queuedTimers(ctx context.Context, c *tasks.Client, f tasks.Filter) (int, error) {
	f.Source = cmp.Or(f.Source, source.Timer.String())
	if f.State != tasks.Queued || f.Source != source.Timer.String() {
		return 0, nil
	}
	n, err := c.Count(ctx, f, "")
	if err != nil {
		return 0, err
	}
	return n.Tasks, nil
}

// recount corrects the number of queued tasks with a search, because Count can miss the newest.
func (d *confirmData) recount(ctx context.Context, c *tasks.Client, f tasks.Filter) error {
	f.Limit = maxRecounted
	page, err := c.Search(ctx, f, "")
	if err != nil {
		return err
	}
	d.Rough = page.Next != ""
	if !d.Rough || len(page.Tasks) > d.Count.Tasks {
		d.Count.Tasks = len(page.Tasks)
	}
	return nil
}

// bulkChange is a running or finished bulkRequest. It continues when the user leaves the page.
type bulkChange struct {
	bulkRequest
	stop context.CancelFunc

	mu       sync.Mutex
	progress bulkProgress
}

type bulkProgress struct {
	Expected, Changed, Refused int
	Refusals, Remarks          []string
	Ended                      bool
	LeftOut                    string // describes the tasks with cautions
	Problem                    string // reason for an early end
}

func startChange(_ context.Context, v *visit) (next, done string, err error) {
	b := &bulkChange{}
	if b.bulkRequest, err = v.bulkRequest(time.Now()); err != nil {
		return "tasks", "", err
	}
	if b.progress.Expected, err = v.number("expected"); err != nil {
		return "tasks", "", err
	}
	select {
	case v.working <- struct{}{}:
	default:
		return b.at("confirm"), "", fmt.Errorf("%w: %d changes are running; wait for one of them", tasks.ErrLimit, MaxBulkChanges)
	}
	ctx, cancel := context.WithCancel(v.ctx)
	b.stop = cancel
	go func() {
		defer cancel()
		for id, err := range b.Verb.apply(v.client, warning.To(ctx, b.note), b.filter) {
			b.record(id, err, ctx.Err() != nil)
		}
		v.answers.clear()
		<-v.working
		b.mu.Lock()
		defer b.mu.Unlock()
		b.progress.Ended = true
	}()
	return address("change", "id", v.bulks.add(b)), "", nil
}

func (b *bulkChange) note(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress.Remarks = append(b.progress.Remarks, text)
}

func (b *bulkChange) record(id string, err error, stopped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch p := &b.progress; {
	case err == nil:
		p.Changed++
	case id != "": // one task was refused; without an ID, the error concerns the whole change
		p.Refused++
		if p.Refused <= maxRefusals {
			p.Refusals = append(p.Refusals, clip(err.Error(), maxMessage))
		}
	case errors.Is(err, tasks.ErrConflict):
		p.LeftOut = err.Error()
	case stopped:
		p.Problem = "You have stopped the change. Its last request may still have changed further tasks."
	default:
		p.Problem = clip(err.Error(), maxMessage)
	}
}

var errNoChange = fmt.Errorf("%w: the dashboard no longer knows this change", tasks.ErrNotFound)

func stopChange(_ context.Context, v *visit) (next, done string, err error) {
	b := v.bulks.get(v.arg("id"))
	if b == nil {
		return "tasks", "", errNoChange
	}
	b.stop()
	return address("change", "id", v.arg("id")), "", nil
}

func changePage(_ context.Context, v *visit) (*screen, error) {
	b := v.bulks.get(v.arg("id"))
	if b == nil {
		return nil, errNoChange
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &screen{Title: b.Verb.Label + " tasks", Command: b.command(), Data: struct {
		ID string
		bulkRequest
		bulkProgress
	}{v.arg("id"), b.bulkRequest, b.progress}}
	if !b.progress.Ended {
		s.Every = quickPace
	}
	return s, nil
}
