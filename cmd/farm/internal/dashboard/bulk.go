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
	Label, Past, Effect string        // for pages: the verb, its participle, and a sentence on its effect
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

// bulkLinks returns a link to the page "confirm" for each verb that suits the state of a filter.
func bulkLinks(form filterForm) (links []anchor) {
	for _, verb := range bulkVerbs {
		state := tasks.State(form["state"])
		if state == "" {
			state = verb.states[0]
		}
		if slices.Contains(verb.states, state) {
			confirm := address(form.With("state", state).At("confirm"), "verb", verb.name())
			links = append(links, anchor{Text: fmt.Sprintf("%s all %s…", verb.Label, state), Address: confirm})
		}
	}
	return links
}

// bulkRequest is a verb with its tasks.
type bulkRequest struct {
	Verb   bulkVerb
	Form   filterForm   // as the user has typed it
	filter tasks.Filter // parsed from Form
}

// bulkRequest parses the verb and the filter of the visit. Ages, such as 2h, count back from now.
func (v *visit) bulkRequest(now time.Time) (r bulkRequest, err error) {
	r.Form = newFilterForm(v.args)
	if r.filter, err = r.Form.parse(now); err != nil {
		return r, err
	}
	for _, verb := range bulkVerbs {
		r.Verb = verb
		if verb.name() == v.arg("verb") && slices.Contains(verb.states, r.filter.State) {
			if verb.HasCautions {
				r.filter.Accept = v.args["accept"]
			} else if r.filter.State == tasks.Failed {
				// A removal takes only the failed tasks for which no caller has waited (Unheard).
				// The ID of a call whose caller knows of the failure could otherwise run again.
				r.filter.State = tasks.Unheard
			}
			return r, nil
		}
	}
	return r, fmt.Errorf("%w: %.40q does not apply to tasks in the state %q", tasks.ErrInvalid, v.arg("verb"), r.filter.State)
}

// freezeTimeRange ends the filter's range of times now, so that the change spares tasks that arrive
// after the user has seen the count.
func (r *bulkRequest) freezeTimeRange(now time.Time) {
	if r.filter.Until.IsZero() || r.filter.Until.After(now) {
		r.filter.Until = now
	}
	r.Form = r.Form.With("until", r.filter.Until.UTC().Format(time.RFC3339Nano))
	if !r.filter.Since.IsZero() {
		r.Form = r.Form.With("since", r.filter.Since.UTC().Format(time.RFC3339Nano))
	}
}

func (r *bulkRequest) addressOf(page string) string {
	return address(r.Form.At(page), "verb", r.Verb.name())
}

func (r *bulkRequest) command() string {
	flags := r.Form.With("state", r.filter.State).flags()
	for _, code := range r.filter.Accept {
		flags = append(flags, "--accept", code)
	}
	return command("task "+r.Verb.name(), flags...)
}

type confirmData struct {
	bulkRequest
	Count    *tasks.MatchCount
	Cautions []string // the codes that the user can accept
	Timers   int      // number of timers of objects among the queued tasks
	Rough    bool     // the count can be some seconds old
	Start    string   // address of the action that starts the change
	Continue string   // address that counts further; empty if the count is complete
}

// confirmPage counts the tasks of a bulk change, and asks the user to confirm it.
func confirmPage(ctx context.Context, v *visit) (*screen, error) {
	overview, err := v.client.Overview(ctx) // for the time of the farm, which can differ from this clock
	if err != nil {
		return nil, err
	}
	request, err := v.bulkRequest(overview.Time)
	if err != nil {
		return nil, err
	}
	data := confirmData{bulkRequest: request, Cautions: caution.Acceptable()}
	request.freezeTimeRange(overview.Time)
	// A long count takes several requests. before has the part that is already counted.
	before := v.counts.get(v.arg("counted"))
	if data.Count, err = v.client.Count(ctx, request.filter, before.Next); err != nil {
		return nil, err
	}
	if request.filter.State == tasks.Queued && request.filter.ErrorText == "" {
		if err := data.recount(ctx, v.client, request.filter); err != nil {
			return nil, err
		}
	}
	if data.Timers, err = queuedTimers(ctx, v.client, request.filter); err != nil {
		return nil, err
	}
	data.Count.Tasks += before.Tasks
	data.Count.Examined += before.Examined
	data.Start = address(request.addressOf("change-start"), "expected", data.Count.Tasks)
	if data.Count.Next != "" {
		data.Continue = address(request.addressOf("confirm"), "counted", v.counts.add(*data.Count))
	}
	return &screen{Title: request.Verb.Label + " tasks", Command: request.command(), Data: data}, nil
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
	Refusals, Remarks          []string // the first errors of single tasks; the warnings of the farm
	Ended                      bool
	LeftOut                    string // describes the tasks with cautions
	Problem                    string // reason for an early end
}

// startChange starts a bulk change in the background, and leads to the page with its progress.
func startChange(_ context.Context, v *visit) (next, message string, err error) {
	change := &bulkChange{}
	if change.bulkRequest, err = v.bulkRequest(time.Now()); err != nil {
		return "tasks", "", err
	}
	if change.progress.Expected, err = v.number("expected"); err != nil {
		return "tasks", "", err
	}
	select {
	case v.bulkSlots <- struct{}{}:
	default:
		return change.addressOf("confirm"), "", fmt.Errorf("%w: %d changes are running; wait for one of them", tasks.ErrLimit, MaxBulkChanges)
	}
	ctx, cancel := context.WithCancel(v.ctx)
	change.stop = cancel
	go func() {
		defer cancel()
		for id, err := range change.Verb.apply(v.client, warning.To(ctx, change.addRemark), change.filter) {
			change.record(id, err, ctx.Err() != nil)
		}
		v.answers.clear()
		<-v.bulkSlots
		change.mu.Lock()
		defer change.mu.Unlock()
		change.progress.Ended = true
	}()
	return address("change", "id", v.bulkChanges.add(change)), "", nil
}

func (b *bulkChange) addRemark(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.progress.Remarks = append(b.progress.Remarks, text)
}

// record counts one result of bulkVerb.apply. stopped means that the context of the change has
// ended.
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
	case errors.Is(err, tasks.ErrConflict): // a retry has left out tasks with cautions
		p.LeftOut = err.Error()
	case stopped:
		p.Problem = "You have stopped the change. Its last request may still have changed further tasks."
	default:
		p.Problem = clip(err.Error(), maxMessage)
	}
}

var errNoChange = fmt.Errorf("%w: the dashboard no longer knows this change", tasks.ErrNotFound)

func stopChange(_ context.Context, v *visit) (next, message string, err error) {
	change := v.bulkChanges.get(v.arg("id"))
	if change == nil {
		return "tasks", "", errNoChange
	}
	change.stop()
	return address("change", "id", v.arg("id")), "", nil
}

func changePage(_ context.Context, v *visit) (*screen, error) {
	change := v.bulkChanges.get(v.arg("id"))
	if change == nil {
		return nil, errNoChange
	}
	change.mu.Lock()
	defer change.mu.Unlock()
	s := &screen{Title: change.Verb.Label + " tasks", Command: change.command(), Data: struct {
		ID string
		bulkRequest
		bulkProgress
	}{v.arg("id"), change.bulkRequest, change.progress}}
	if !change.progress.Ended {
		s.Every = quickRefresh
	}
	return s, nil
}
