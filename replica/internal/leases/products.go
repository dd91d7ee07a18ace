package leases

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// In a pipeline, a task reads the results and files of earlier jobs. A product is what one input of
// such a job has yielded, and a feed is the series of products that a task gets from one earlier
// job. The leader sends feeds in pages: a small page with the assignment, and further pages when
// the worker asks for them.

// pageLimits bound one page of products, and with it the time for which the leader holds the lock
// of its state.
type pageLimits struct {
	bytes int // of the page; the last product can exceed it
	tasks int // records that the leader reads
	read  int // bytes of their outcomes
}

var (
	assignedPage  = pageLimits{bytes: 64 << 10, tasks: 16, read: 1 << 20} // for each feed of an assignment
	requestedPage = pageLimits{bytes: 1 << 20, tasks: 512, read: 4 << 20}
)

// feedsOf returns the feeds for the assignment of a task, or nil outside a pipeline.
func feedsOf(s *scheduler.State, t *record.Task) (feeds []*api.Feed) {
	if !s.Pipelines.IsOpenStage(t.Job) {
		return nil
	}
	t = s.Task(t.ID) // the record of a second attempt does not tell a subtask from an input
	for i, earlier := range s.Pipelines.EarlierOf(t) {
		if earlier.Use == record.AfterAll {
			break // such a job is only awaited and gives no products; these come last in the list
		}
		feed := describeFeed(s, t, earlier)
		// The worker keeps the pages of a shared feed, so the leader need not read them for each
		// task.
		if !feed.Shared || feed.Count <= uint64(assignedPage.tasks) {
			feed.Products = readPage(s, t, i, feed, feed.First, assignedPage)
		}
		feeds = append(feeds, feed)
	}
	return feeds
}

// describeFeed returns a feed without its products.
func describeFeed(s *scheduler.State, t *record.Task, earlier record.EarlierJob) *api.Feed {
	span := t.InputSpan()
	feed := &api.Feed{Job: earlier.ID, Created: earlier.Created, First: span.First, Count: span.Count}
	if earlier.Use != record.FromAll { // the task gets only the products at the positions of its own inputs
		return feed
	}
	stage, j := s.Job(t.Job), s.Job(earlier.ID)
	// Shared means that other inputs of the stage may get the same feed.
	feed.All, feed.Shared, feed.First = true, stage.Total > 1 || span.Count > 1 || !stage.Sealed, 0
	feed.Count = j.Inputs
	return feed
}

// Products returns the page for a request of the worker. It returns nothing unless the worker holds
// the attempt, and the attempt gets that product. Like Commands, it is safe for concurrent use.
func (x *Session) Products(s *scheduler.State, q *api.ProductRequest) []*api.ProductRange {
	t := s.Task(q.Task)
	if a := t.LiveAttempt(q.Attempt); a == nil || a.Worker != x.worker || a.Incarnation != x.incarnation {
		return nil
	}
	earlier := s.Pipelines.EarlierOf(t)
	if uint64(q.Feed) >= uint64(len(earlier)) || earlier[q.Feed].Use == record.AfterAll {
		return nil
	}
	feed := describeFeed(s, t, earlier[q.Feed])
	if q.First < feed.First {
		return nil
	}
	return readPage(s, t, int(q.Feed), feed, q.First, requestedPage)
}

// readPage returns the products of a feed from a position on. The page has at least one product,
// unless the feed ends before that position.
func readPage(s *scheduler.State, t *record.Task, index int, feed *api.Feed, first uint64, limits pageLimits) []*api.ProductRange {
	p := page{left: limits}
	next, end := first, feed.First+feed.Count
	// Spawned counts the tasks that other tasks have submitted into the job.
	if feed.All && s.Job(feed.Job).Spawned > 0 && next < end {
		const text = "job %s has tasks that its inputs have submitted, and their results would be missing: combine all results with a fold instead"
		p.addError(mapjob.InputErrorf(mapjob.Unusable, text, feed.Job).TaskError)
		return p.ranges
	}
	for x := range s.Pipelines.Products(t, index, first) {
		if p.isFull(x.Task) {
			return p.ranges
		}
		p.add(x)
		next++
	}
	if next < end {
		const text = "the farm no longer keeps the result of input %d of job %s: repeat the pipeline"
		p.addError(mapjob.InputErrorf(mapjob.Unusable, text, next, feed.Job).TaskError)
	}
	return p.ranges
}

// page collects products in ranges.
type page struct {
	ranges []*api.ProductRange
	left   pageLimits

	// The last task with several inputs and the last task with one input that were decoded. Both
	// are kept, because the products of a batch continue after the separate retry of one input.
	batch, single readTask
	last          *record.Task // of the last range; nil if that has an error
}

type readTask struct {
	task    *record.Task
	outcome *api.Outcome // nil if it is unreadable
}

// isFull reports whether the page ends before a product of a task.
func (p *page) isFull(t *record.Task) bool {
	isRead := t == p.batch.task || t == p.single.task
	mayReadMore := p.left.tasks > 0 && p.left.read > 0
	return p.left.bytes <= 0 || (!isRead && !mayReadMore)
}

// rangeBytes estimates the size of a range without its results, manifests and texts.
const rangeBytes = 24

func (p *page) add(x record.Product) {
	o := p.read(x.Task)
	switch {
	case x.Skip != "": // the earlier job has no result for this input
		p.addError(&api.TaskError{Kind: mapjob.Skipped, Message: x.Skip})
		return
	case o == nil:
		p.addError(mapjob.InputErrorf(mapjob.Unusable, "the farm cannot read the outcome of task %s: repeat the pipeline without --reuse", x.Task.ID).TaskError)
		return
	case x.Task != p.last: // a product of the same task extends the last range
		p.begin(x, o)
	}
	r := p.ranges[len(p.ranges)-1]
	r.Count++
	if r.LargeResult != nil {
		r.Partial = uint64(r.Count) < x.Task.InputSpan().Count
		return
	}
	result := mapjob.ResultAt(o, x.Index)
	result.AddTo(r.Results)
	p.left.bytes -= len(result.JSON) + len(result.Exact) + len(result.Missing) + 2
}

// begin adds an empty range for the task of a product.
func (p *page) begin(x record.Product, o *api.Outcome) {
	t := x.Task
	r := &api.ProductRange{Results: &api.Outcome{}, Files: transfer.EncodeManifest(t.OutputFiles())}
	r.IsOutput = t.Options != nil && t.Options.Work == string(kinds.Command)
	if t.LargeResult != nil {
		r.Results, r.LargeResult, r.Index = nil, transfer.EncodeManifest(t.LargeResult), uint32(x.Index)
	}
	if !strings.HasPrefix(o.Discarded, bundle.InHome) { // no job passes on the files in HOME
		r.Discarded = o.Discarded
	}
	p.ranges, p.last = append(p.ranges, r), t
	p.left.bytes -= rangeBytes + len(r.Files.GetHashes()) + len(r.LargeResult.GetHashes()) + len(r.Discarded)
}

func (p *page) addError(e *api.TaskError) {
	if n := len(p.ranges); n > 0 && p.last == nil && proto.Equal(p.ranges[n-1].Error, e) {
		p.ranges[n-1].Count++
		return
	}
	p.ranges, p.last = append(p.ranges, &api.ProductRange{Count: 1, Error: e}), nil
	p.left.bytes -= rangeBytes + len(e.Message)
}

// read returns the outcome of a task, or nil if it is unreadable.
func (p *page) read(t *record.Task) *api.Outcome {
	known := &p.single
	if t.InputSpan().Count > 1 {
		known = &p.batch
	}
	if known.task != t {
		*known = readTask{task: t, outcome: &api.Outcome{}}
		if bulk.Unmarshal(t.Outcome, known.outcome) != nil {
			known.outcome = nil
		}
		p.left.tasks, p.left.read = p.left.tasks-1, p.left.read-len(t.Outcome)
	}
	return known.outcome
}
