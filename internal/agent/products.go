package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
)

// A task in a pipeline gets products: the results and files of the inputs of earlier jobs. Its
// assignment has a feed for each job, which names the positions that the task needs. The products
// of a feed arrive in pages, the first with the assignment and the others on request. A page is a
// list of api.ProductRange, each with consecutive products of one earlier task.

// maxLargeResult is the greatest size of the results of a task in chunks, in bytes.
const maxLargeResult = 512 << 20

// Wanted selects the parts of products that an attempt gets.
type Wanted struct {
	Results, Files bool
	// Exact means that a Go function gets the results. It can take one whose JSON lacks fields.
	Exact bool
}

// Product is what one input of an earlier job has produced. It has only the wanted parts.
type Product struct {
	Position uint64
	Refusal  *api.TaskError // if it is not nil, the input that needs the product must fail with it
	mapjob.Result
	Type     string         // Go type of the result, as in api.Outcome.ResultType
	IsOutput bool           // the result is the output of a command
	Files    []mapjob.Files // the passed files, and then the created ones
}

// WantsFiles reports whether an attempt takes the files of the feed with the given index. Several
// feeds can come from the same job, and would then bring the same files twice. So only the last of
// these feeds brings files. A feed with all products of the job always comes last.
func WantsFiles(attempt *attempts.Attempt, feed int) bool {
	feeds := attempt.Assign.Feeds
	return !slices.ContainsFunc(feeds[feed+1:], func(later *api.Feed) bool { return later.Job == feeds[feed].Job })
}

// EachProduct calls visit with the products of one of the attempt's feeds, in their order, until it
// returns an error. visit must copy what it keeps of a result. Without a leader, EachProduct waits
// for one until ctx ends. The caller must not hold the lock.
func (a *Agent) EachProduct(ctx context.Context, attempt *attempts.Attempt, feedIndex int, want Wanted, visit func(Product) error) (err error) {
	feed := attempt.Assign.Feeds[feedIndex]
	position, page := feed.First, feed.Products
	for {
		for _, span := range page {
			position += span.Gap
			err := a.withResults(ctx, feed, span, want, func(results *api.Outcome) (err error) {
				for i := 0; i < int(span.Count) && err == nil; i++ {
					product := productOf(attempt, feedIndex, position+uint64(i), span, results, int(span.Index)+i, want)
					err = visit(product)
				}
				return err
			})
			if err != nil {
				return err
			}
			position += uint64(span.Count)
		}
		if position >= feed.First+feed.Count {
			return nil
		}
		if page, err = a.awaitPage(ctx, attempt, feedIndex, position); err != nil {
			return err
		}
	}
}

// productOf returns one product of a range. Its result is at the given index in results.
func productOf(attempt *attempts.Attempt, feedIndex int, position uint64, span *api.ProductRange, results *api.Outcome, index int, want Wanted) Product {
	job := attempt.Assign.Feeds[feedIndex].Job
	p := Product{Position: position, Refusal: span.Error, IsOutput: span.IsOutput}
	if p.Refusal != nil {
		return p
	}
	if want.Results {
		p.Result, p.Type = mapjob.ResultAt(results, index), results.GetResultType()
	}
	if want.Files {
		p.Files = filesOf(attempt.Assign.Feeds, feedIndex, position, span)
	}
	// The stage runs with --here, so files stay in the folder of the client.
	isHere := attempt.Assign.Folder != ""
	switch {
	case attempt.Assign.Fold: // a fold takes no files, and can do without JSON
	case p.Missing != "" && (!want.Exact || len(p.JSON) == 0):
		const text = "the result of input %d of job %s has no complete JSON, because %s: let its function return less, or plain data"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job, p.Missing).TaskError
	case isHere && p.Files != nil:
		const text = "input %d of job %s has created its files in a private folder, but this stage runs in yours: give --here to both jobs or to neither"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job).TaskError
	case !isHere && want.Files && span.Discarded != "":
		const text = "input %d of job %s has not kept its files, such as %.200q: repeat the pipeline with --keep-files for that stage"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job, span.Discarded).TaskError
	case !isHere && want.Files && span.LostLink != "":
		const text = "input %d of job %s has created the link %.200q, which cannot travel, because it leads to no file in the folder of that run: " +
			"let that stage copy the target or remove the link, or give it --keep-files=false if no stage needs its files"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job, span.LostLink).TaskError
	}
	return p
}

// filesOf returns the bundles of a product in the feed with an index.
func filesOf(feeds []*api.Feed, feedIndex int, position uint64, span *api.ProductRange) (list []mapjob.Files) {
	if span.Files == nil && len(span.Passed) == 0 {
		return nil
	}
	created := mapjob.Files{Job: feeds[feedIndex].Job, Position: position, Bundle: span.Files, Feed: feedIndex}
	for _, other := range feeds { // a job is newer than all jobs that it follows
		if other.Created > feeds[feedIndex].Created {
			created.Age += 2
		}
	}
	for _, files := range span.Passed {
		passed := created
		passed.Bundle, passed.Without, passed.Age = files.Bundle, files.Without, created.Age+1
		list = append(list, passed)
	}
	if span.Files != nil {
		list = append(list, created)
	}
	return list
}

// largeResultKey identifies a large result in the cache by the hashes of its chunks.
type largeResultKey string

// withResults calls use with the outcome that has the results of a range.
func (a *Agent) withResults(ctx context.Context, feed *api.Feed, span *api.ProductRange, want Wanted, use func(*api.Outcome) error) error {
	if span.LargeResult == nil || !want.Results {
		return use(span.Results)
	}
	weight := int64(min(span.LargeResult.Size, productUseBytes))
	if err := a.products.inUse.Acquire(ctx, weight); err != nil {
		return err
	}
	defer a.products.inUse.Release(weight)
	load := func() (*api.Outcome, int64, error) {
		results, err := a.downloadResults(ctx, span.LargeResult)
		if headroom.IsRefusal(err) { // empty the cache, and try once more
			a.products.dropUnusedSince(time.Now())
			results, err = a.downloadResults(ctx, span.LargeResult)
		}
		return results, int64(span.LargeResult.Size), err
	}
	var results *api.Outcome
	var err error
	if span.Partial || feed.Shared { // other inputs need the same large result
		results, err = cached(ctx, a.products, largeResultKey(span.LargeResult.Hashes), load)
	} else {
		results, _, err = load()
	}
	if err != nil {
		return fmt.Errorf("the results of job %s: %w", feed.Job, err)
	}
	return use(results)
}

func (a *Agent) downloadResults(ctx context.Context, encoded *api.Manifest) (*api.Outcome, error) {
	manifest, err := transfer.DecodeManifest(encoded)
	if err != nil {
		return nil, err
	}
	b, err := transfer.AssembleIfFits(*manifest, maxLargeResult, func(hashes []chunk.Hash, receive func(chunk.Hash, []byte)) error {
		return a.getWithRetries(ctx, hashes, receive)
	})
	if err != nil {
		return nil, err
	}
	results := &api.Outcome{}
	return results, transfer.Unmarshal(b, results)
}

// pageKey identifies a page in the cache. The key includes the stage that has asked, because the
// leader has checked the rights of that stage only.
type pageKey struct {
	stage, job string
	created    int64
	first      uint64
}

// awaitPage returns the products of a feed from a position on, and at least one. If the leader does
// not know that the worker holds the attempt, awaitPage keeps asking instead of failing. The leader
// will either revoke the attempt or accept it again, and in the second case a failure would count
// against the task.
func (a *Agent) awaitPage(ctx context.Context, attempt *attempts.Attempt, feedIndex int, first uint64) ([]*api.ProductRange, error) {
	for delay := TransferDelayMin; ; {
		page, err := a.productPage(ctx, attempt, feedIndex, first)
		if !errors.Is(err, errUnknownAttempt) {
			return page, err
		}
		if !WaitAndDouble(ctx, &delay) {
			return nil, ctx.Err()
		}
	}
}

func (a *Agent) productPage(ctx context.Context, attempt *attempts.Attempt, feedIndex int, first uint64) ([]*api.ProductRange, error) {
	feed := attempt.Assign.Feeds[feedIndex]
	load := func() (*api.ProductReply, int64, error) {
		reply, err := a.askForPage(ctx, &api.ProductRequest{Task: attempt.Task, Attempt: attempt.Number, Feed: uint32(feedIndex), First: first, End: feed.First + feed.Count})
		return reply, int64(proto.Size(reply) + rangeOverhead*len(reply.GetProducts())), err
	}
	if !feed.Shared { // only the pages of a shared feed serve other attempts too
		reply, _, err := load()
		return reply.GetProducts(), err
	}
	reply, err := cached(ctx, a.products, pageKey{stage: attempt.Assign.Job, job: feed.Job, created: feed.Created, first: first}, load)
	return reply.GetProducts(), err
}

// rangeOverhead estimates the memory of a decoded range beyond its encoding, in bytes.
const rangeOverhead = 1 << 10

var errUnknownAttempt = errors.New("the leader does not know that the worker holds the attempt")

// pageCalls has the requests that wait for their replies. The agent's lock guards it.
type pageCalls struct {
	waiting []*pageCall
	last    uint64 // number of the newest request
}

type pageCall struct {
	request *api.ProductRequest
	replies chan *api.ProductReply
}

// answer passes a reply to its request, unless that has one already.
func (p *pageCalls) answer(r *api.ProductReply) {
	if i := slices.IndexFunc(p.waiting, func(c *pageCall) bool { return c.request.Number == r.Number }); i >= 0 {
		p.waiting[i].replies <- r
		p.waiting = slices.Delete(p.waiting, i, i+1)
	}
}

func (a *Agent) askForPage(ctx context.Context, request *api.ProductRequest) (*api.ProductReply, error) {
	if err := a.products.pageRequests.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer a.products.pageRequests.Release(1)
	call := &pageCall{request: request, replies: make(chan *api.ProductReply, 1)}
	a.mu.Lock()
	a.pageCalls.last++
	request.Number = a.pageCalls.last
	a.pageCalls.waiting = append(a.pageCalls.waiting, call)
	a.sendPageRequest(request)
	a.mu.Unlock()
	select {
	case reply := <-call.replies:
		if len(reply.Products) == 0 { // the leader's answer if it does not know the attempt
			return nil, errUnknownAttempt
		}
		return reply, nil
	case <-ctx.Done():
		a.mu.Lock()
		defer a.mu.Unlock()
		a.pageCalls.waiting = slices.DeleteFunc(a.pageCalls.waiting, func(c *pageCall) bool { return c == call })
		return nil, ctx.Err()
	}
}

// sendPageRequest sends a request if the agent has a stream. resume sends it again on the next one.
func (a *Agent) sendPageRequest(request *api.ProductRequest) {
	a.outbox.Add(func(m *api.FromWorker) { m.ProductRequests = append(m.ProductRequests, request) })
}
