package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
)

// maxLargeResult is the greatest size of the results of a task in chunks, in bytes.
const maxLargeResult = 512 << 20

// Wanted selects the parts of products that a run gets.
type Wanted struct{ Results, Files bool }

// Product is what one input of an earlier job has produced. It has only the wanted parts.
type Product struct {
	Position uint64
	Refusal  *api.TaskError // if it is not nil, the input that needs the product must fail with it
	mapjob.Result
	IsOutput bool          // the result is the output of a command
	Files    *api.Manifest // nil if there are none
}

// WantsFiles reports whether an attempt takes the files of the feed with the given index. Several
// feeds can come from the same job, and would then bring the same files twice. So only the last of
// these feeds brings files. A feed with all products of the job always comes last.
func WantsFiles(a *attempts.Attempt, feed int) bool {
	feeds := a.Assign.Feeds
	return !slices.ContainsFunc(feeds[feed+1:], func(later *api.Feed) bool { return later.Job == feeds[feed].Job })
}

// EachProduct calls visit with the products of one of the attempt's feeds, in their order, until it
// returns an error. visit must copy what it keeps of a result. Without a leader, EachProduct waits
// for one until ctx ends. The caller must not hold the lock.
func (g *Agent) EachProduct(ctx context.Context, a *attempts.Attempt, index int, want Wanted, visit func(Product) error) (err error) {
	feed := a.Assign.Feeds[index]
	next, page := feed.First, feed.Products
	for {
		for _, r := range page {
			err := g.withResults(ctx, feed, r, want, func(results *api.Outcome) (err error) {
				for i := 0; i < int(r.Count) && err == nil; i++ {
					err = visit(productOf(a, feed.Job, next+uint64(i), r, results, int(r.Index)+i, want))
				}
				return err
			})
			if err != nil {
				return err
			}
			next += uint64(r.Count)
		}
		if next >= feed.First+feed.Count {
			return nil
		}
		if page, err = g.awaitPage(ctx, a, index, next); err != nil {
			return err
		}
	}
}

// productOf returns one product of the range r. Its result is at the given index in results.
func productOf(a *attempts.Attempt, job string, position uint64, r *api.ProductRange, results *api.Outcome, index int, want Wanted) Product {
	p := Product{Position: position, Refusal: r.Error, IsOutput: r.IsOutput}
	if p.Refusal != nil {
		return p
	}
	if want.Results {
		p.Result = mapjob.ResultAt(results, index)
	}
	if want.Files {
		p.Files = r.Files
	}
	// The stage runs with --here, so files stay in the folder of the client.
	isHere := a.Assign.Folder != ""
	switch {
	case p.Missing != "":
		const text = "the result of input %d of job %s has no JSON, because %s: let its function return less, or plain data"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job, p.Missing).TaskError
	case isHere && p.Files != nil:
		const text = "input %d of job %s has created its files in a private folder, but this stage runs in yours: give --here to both jobs or to neither"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job).TaskError
	case !isHere && want.Files && r.Discarded != "":
		const text = "input %d of job %s has not kept its files, such as %.200q: repeat the pipeline with --keep-files for that stage"
		p.Refusal = mapjob.InputErrorf(mapjob.Unusable, text, position, job, r.Discarded).TaskError
	}
	return p
}

// largeResultKey identifies a large result in the cache by the hashes of its chunks.
type largeResultKey string

// withResults calls use with the outcome that has the results of a range.
func (g *Agent) withResults(ctx context.Context, feed *api.Feed, r *api.ProductRange, want Wanted, use func(*api.Outcome) error) error {
	if r.LargeResult == nil || !want.Results {
		return use(r.Results)
	}
	weight := int64(min(r.LargeResult.Size, productUseBytes))
	if err := g.products.inUse.Acquire(ctx, weight); err != nil {
		return err
	}
	defer g.products.inUse.Release(weight)
	load := func() (*api.Outcome, int64, error) {
		o, err := g.downloadResults(ctx, r.LargeResult)
		if headroom.IsRefusal(err) { // empty the cache, and try once more
			g.products.dropUnusedSince(time.Now())
			o, err = g.downloadResults(ctx, r.LargeResult)
		}
		return o, int64(r.LargeResult.Size), err
	}
	var results *api.Outcome
	var err error
	if r.Partial || feed.Shared { // other inputs need the same large result
		results, err = cached(ctx, g.products, largeResultKey(r.LargeResult.Hashes), load)
	} else {
		results, _, err = load()
	}
	if err != nil {
		return fmt.Errorf("the results of job %s: %w", feed.Job, err)
	}
	return use(results)
}

func (g *Agent) downloadResults(ctx context.Context, m *api.Manifest) (*api.Outcome, error) {
	manifest, err := transfer.DecodeManifest(m)
	if err != nil {
		return nil, err
	}
	b, err := transfer.AssembleIfFits(*manifest, maxLargeResult, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return g.getPatiently(ctx, hashes, have)
	})
	if err != nil {
		return nil, err
	}
	o := &api.Outcome{}
	shortage := headroom.Use(int64(len(b)), func() { err = bulk.Unmarshal(b, o) })
	return o, cmp.Or(shortage, err)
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
func (g *Agent) awaitPage(ctx context.Context, a *attempts.Attempt, index int, first uint64) ([]*api.ProductRange, error) {
	for delay := TransferDelayMin; ; {
		page, err := g.productPage(ctx, a, index, first)
		if !errors.Is(err, errNotHeld) {
			return page, err
		}
		if !WaitAndDouble(ctx, &delay) {
			return nil, ctx.Err()
		}
	}
}

func (g *Agent) productPage(ctx context.Context, a *attempts.Attempt, index int, first uint64) ([]*api.ProductRange, error) {
	load := func() (*api.ProductReply, int64, error) {
		reply, err := g.askForPage(ctx, &api.ProductRequest{Task: a.Task, Attempt: a.Number, Feed: uint32(index), First: first})
		return reply, int64(proto.Size(reply) + rangeOverhead*len(reply.GetProducts())), err
	}
	feed := a.Assign.Feeds[index]
	if !feed.Shared { // only the pages of a shared feed serve other attempts too
		reply, _, err := load()
		return reply.GetProducts(), err
	}
	reply, err := cached(ctx, g.products, pageKey{stage: a.Assign.Job, job: feed.Job, created: feed.Created, first: first}, load)
	return reply.GetProducts(), err
}

// rangeOverhead estimates the memory of a decoded range beyond its encoding, in bytes.
const rangeOverhead = 1 << 10

var errNotHeld = errors.New("the leader does not know that the worker holds the attempt")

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

func (g *Agent) askForPage(ctx context.Context, q *api.ProductRequest) (*api.ProductReply, error) {
	if err := g.products.asked.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer g.products.asked.Release(1)
	call := &pageCall{request: q, replies: make(chan *api.ProductReply, 1)}
	g.mu.Lock()
	g.pageCalls.last++
	q.Number = g.pageCalls.last
	g.pageCalls.waiting = append(g.pageCalls.waiting, call)
	g.sendPageRequest(q)
	g.mu.Unlock()
	select {
	case reply := <-call.replies:
		if len(reply.Products) == 0 { // the leader's answer if it does not know the attempt
			return nil, errNotHeld
		}
		return reply, nil
	case <-ctx.Done():
		g.mu.Lock()
		defer g.mu.Unlock()
		g.pageCalls.waiting = slices.DeleteFunc(g.pageCalls.waiting, func(c *pageCall) bool { return c == call })
		return nil, ctx.Err()
	}
}

// sendPageRequest sends a request if the agent has a stream. resume sends it again on the next one.
func (g *Agent) sendPageRequest(q *api.ProductRequest) {
	g.outbox.Add(func(m *api.FromWorker) { m.ProductRequests = append(m.ProductRequests, q) })
}
