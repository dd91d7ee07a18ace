package leases

import (
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// In a pipeline, a task reads the results and files of earlier jobs. A product is what one input of
// such a job has yielded, and a feed is the series of products that a task gets from one earlier
// job. The leader sends feeds in pages: a small page with the assignment, and further pages when
// the worker asks for them.

// pageLimits bound one page of products, and with it the time for which the leader holds the lock
// of its state.
type pageLimits struct {
	bytes        int // size of the page; the last product can exceed it
	tasks        int // number of tasks whose outcomes the leader decodes
	outcomeBytes int // size of these outcomes
}

var (
	assignedPage  = pageLimits{bytes: 64 << 10, tasks: 16, outcomeBytes: 1 << 20} // for each feed of an assignment
	requestedPage = pageLimits{bytes: 1 << 20, tasks: 512, outcomeBytes: 4 << 20}
)

// feedsOf returns the feeds for the assignment of a task, or nil outside a pipeline.
func feedsOf(state *scheduler.State, task *record.Task) (feeds []*api.Feed) {
	if !state.Pipelines.IsOpenStage(task.Job) {
		return nil
	}
	// A speculative attempt has a record of its own, which does not tell a subtask from an input.
	task = state.Task(task.ID)
	for i, earlier := range state.Pipelines.EarlierOf(task) {
		if earlier.Use == record.AfterAll {
			break // such a job is only awaited and gives no products; these come last in the list
		}
		feed := describeFeed(state, task, i)
		// The worker keeps the pages of a shared feed. Unless such a feed is short, the leader does
		// not read its first page for each task, and waits until the worker asks.
		if !feed.Shared || feed.Count <= uint64(assignedPage.tasks) {
			feed.Products = readPage(state, task, i, feed, feed.First, assignedPage)
		}
		feeds = append(feeds, feed)
	}
	return feeds
}

// describeFeed returns the feed with an index, without its products.
func describeFeed(state *scheduler.State, task *record.Task, index int) *api.Feed {
	job := state.Job(task.Job)
	earlier := job.Stage.Earlier[index]
	feed := &api.Feed{Job: earlier.ID, Created: earlier.Created, Passable: state.Level >= since.PassedFiles}
	if earlier.Use != record.FromAll {
		sources := task.SourcesIn(index)
		feed.First, feed.Count = sources[0].First, sources[len(sources)-1].End()-sources[0].First
		feed.Grouped = job.Stage.Shape == record.Grouped
		feed.All = feed.Grouped
		return feed
	}
	feed.All, feed.Count = true, state.Job(earlier.ID).Inputs
	// The feed is shared if the task's own job has further inputs, or can still get some.
	feed.Shared = job.Total > 1 || task.InputSpan().Count > 1 || !job.Sealed
	return feed
}

// Products returns the page for a request of the worker. It returns nothing unless the worker holds
// the attempt, and the attempt gets that product. Like Commands, it is safe for concurrent use.
func (s *Session) Products(state *scheduler.State, req *api.ProductRequest) []*api.ProductRange {
	task := state.Task(req.Task)
	if attempt := task.LiveAttempt(req.Attempt); attempt == nil || attempt.Worker != s.worker || attempt.Incarnation != s.incarnation {
		return nil
	}
	if task.FoldOf != "" {
		return furtherPage(state, task, req)
	}
	earlier := state.Pipelines.EarlierOf(task)
	if uint64(req.Feed) >= uint64(len(earlier)) || earlier[req.Feed].Use == record.AfterAll {
		return nil
	}
	feed := describeFeed(state, task, int(req.Feed))
	if req.First < feed.First {
		return nil
	}
	return readPage(state, task, int(req.Feed), feed, req.First, requestedPage)
}

// readPage returns the products of a feed from a position on. The page has at least one product,
// unless the feed ends before that position. feedIndex is the feed's place among those of the task.
func readPage(state *scheduler.State, task *record.Task, feedIndex int, feed *api.Feed, first uint64, limits pageLimits) []*api.ProductRange {
	// Spawned counts the tasks that other tasks have submitted into the job.
	if feed.All && !feed.Grouped && state.Job(feed.Job).Spawned > 0 && first < feed.First+feed.Count {
		const text = "job %s has tasks that its inputs have submitted, and their results would be missing: combine all results with a fold instead"
		return []*api.ProductRange{{Count: 1, Error: mapjob.InputErrorf(mapjob.Unusable, text, feed.Job).TaskError}}
	}
	ranges := fillPage(state.Pipelines.Products(task, feedIndex, first), feed, first, limits)
	hasDiscarded := func(r *api.ProductRange) bool { return r.Discarded != "" }
	if slices.ContainsFunc(ranges, hasDiscarded) && apiconv.DiscardsFiles(state.Job(feed.Job)) {
		for _, r := range ranges { // the user has said that the job has no files
			r.Discarded = ""
		}
	}
	return ranges
}

// fillPage returns as many products as fit into one page. They must not begin before the position first.
func fillPage(products iter.Seq[record.Product], feed *api.Feed, first uint64, limits pageLimits) []*api.ProductRange {
	p := page{remaining: limits}
	next, end := first, feed.First+feed.Count
	for product := range products {
		if p.isFull(product.Task) {
			return p.ranges
		}
		p.add(product, product.Position-next)
		next = product.Position + 1 + product.Following
	}
	if next < end {
		const text = "the farm no longer keeps the result of input %d of job %s: repeat the pipeline"
		p.addError(mapjob.InputErrorf(mapjob.Unusable, text, next, feed.Job).TaskError, 0 /* gap */)
	}
	return p.ranges
}

// page collects products in ranges. A range has consecutive products of one task, or consecutive
// products with the same error.
type page struct {
	ranges    []*api.ProductRange
	remaining pageLimits

	// The last task with several inputs and the last task with one input that were decoded. Both
	// are kept, because the products of a batch continue after the separate retry of one input.
	batch, single decodedTask
	lastTask      *record.Task // of the last range; nil if that has an error
}

// decodedTask is a task with its decoded outcome.
type decodedTask struct {
	task    *record.Task
	outcome *api.Outcome // nil if it is unreadable
}

// isFull reports whether the limits leave no room for the next product, which comes from the given
// task.
func (p *page) isFull(task *record.Task) bool {
	isDecoded := task == p.batch.task || task == p.single.task
	mayReadMore := p.remaining.tasks > 0 && p.remaining.outcomeBytes > 0
	return p.remaining.bytes <= 0 || (!isDecoded && !mayReadMore)
}

const (
	// rangeBytes estimates the size of a range without its results, manifests and texts.
	rangeBytes = 24
	// resultBytes estimates the size of a result in a range without its content.
	resultBytes = 2
)

// add appends a product to the page. gap is the number of positions before it that the feed omits.
func (p *page) add(product record.Product, gap uint64) {
	outcome := p.decodeOutcome(product.Task)
	switch {
	case product.Skip != "": // the earlier job has no result for this input
		p.addError(&api.TaskError{Kind: mapjob.Skipped, Message: product.Skip}, gap)
		return
	case outcome == nil:
		p.addError(mapjob.InputErrorf(mapjob.Unusable, "the farm cannot read the outcome of task %s: repeat the pipeline without --reuse", product.Task.ID).TaskError, gap)
		p.ranges[len(p.ranges)-1].Count += uint32(product.Following)
		return
	}
	if product.Task != p.lastTask || gap > 0 { // the next product of the same task extends the last range
		p.beginRange(product, outcome, gap)
	}
	productRange := p.ranges[len(p.ranges)-1]
	productRange.Count += 1 + uint32(product.Following)
	if productRange.LargeResult != nil { // the worker fetches these results itself
		productRange.Partial = uint64(productRange.Count) < product.Task.InputSpan().Count
		return
	}
	result := mapjob.ResultAt(outcome, product.Index)
	result.AddTo(productRange.Results)
	p.remaining.bytes -= len(result.JSON) + len(result.Exact) + len(result.Missing) + resultBytes
}

// beginRange adds an empty range for the task of a product.
func (p *page) beginRange(product record.Product, outcome *api.Outcome, gap uint64) {
	task := product.Task
	productRange := &api.ProductRange{Results: &api.Outcome{ResultType: outcome.ResultType}, Files: transfer.EncodeManifest(task.OutputFiles())}
	productRange.Gap, productRange.IsOutput = gap, isCommand(task)
	productRange.Passed, productRange.LostLink = apiconv.DescribePassed(task), outcome.LostLink
	if task.LargeResult != nil {
		productRange.Results = nil
		productRange.LargeResult = transfer.EncodeManifest(task.LargeResult)
		productRange.Index = uint32(product.Index)
	}
	if !strings.HasPrefix(outcome.Discarded, bundle.InHome) { // release 0.12 has discarded the files in HOME
		productRange.Discarded = outcome.Discarded
	}
	p.ranges = append(p.ranges, productRange)
	p.lastTask = task
	p.remaining.bytes -= rangeBytes + len(productRange.Files.GetHashes()) + len(productRange.LargeResult.GetHashes()) + len(productRange.Discarded)
	p.remaining.bytes -= mapjob.PassedBytes(productRange.Passed) + len(productRange.LostLink)
}

// addError appends an error in place of a product. It extends the last range if that has the same
// error.
func (p *page) addError(taskErr *api.TaskError, gap uint64) {
	if n := len(p.ranges); n > 0 && gap == 0 && p.lastTask == nil && proto.Equal(p.ranges[n-1].Error, taskErr) {
		p.ranges[n-1].Count++
		return
	}
	p.ranges = append(p.ranges, &api.ProductRange{Count: 1, Error: taskErr, Gap: gap})
	p.lastTask = nil
	p.remaining.bytes -= rangeBytes + len(taskErr.Message)
}

// decodeOutcome returns the outcome of a task, or nil if it is unreadable.
func (p *page) decodeOutcome(task *record.Task) *api.Outcome {
	cached := &p.single
	if task.InputSpan().Count > 1 {
		cached = &p.batch
	}
	if cached.task != task {
		*cached = decodedTask{task: task, outcome: &api.Outcome{}}
		if bulk.Unmarshal(task.Outcome, cached.outcome) != nil {
			cached.outcome = nil
		}
		p.remaining.tasks--
		p.remaining.outcomeBytes -= len(task.Outcome)
	}
	return cached.outcome
}
