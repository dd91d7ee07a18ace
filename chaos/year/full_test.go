package year

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// The backlog consists of mails. Clients submit them, and so do the pages of a campaign.
const (
	mailQueue     = "mail"
	campaignQueue = "campaign"
	mailsPerPage  = 250
	mailMemory    = 2100 // bytes in the account, as docs/sizing.md says
	mailSlots     = 256

	startStep    = 3 // all mails can start in this step
	deadlineStep = 5 // and fail in this one
)

var (
	mail = tasks.Declare[string, none]("mail", tasks.Task{Queue: mailQueue, Retries: 100, Backoff: time.Hour, BackoffMax: time.Hour})
	page = tasks.Declare[int, none]("page", tasks.Task{Queue: campaignQueue})
)

// TestFullFarm fills the memory budget with one backlog, and then changes all of its tasks at once,
// three times. No node may die, and the other users of the farm must get the results of their
// model. Each size takes minutes, so the seed chooses one.
func TestFullFarm(t *testing.T) {
	tier.Nightly(t)
	sizes := []struct{ memory, percent int }{{nodeMemory, 100}, {nodeMemory, 125}, {leastNodeMemory, 125}}
	c := sizes[seeds.Chosen()%uint64(len(sizes))]
	t.Logf("nodes with %d MiB, filled to %d%%", c.memory>>20, c.percent)
	f := startFarm(t, c.memory, "--slots", "1")
	b := &backlog{farm: f, others: startBystanders(f), peaks: watchPeaks(f)}
	b.live("filling", func() { b.fill(c.percent) })
	b.live("restart", b.restartAll)
	b.live("common start time", b.awaitStart)
	b.live("outage", b.failEachMail)
	b.live("common deadline with a restart", func() {
		b.awaitFailed(b.mails / 2)
		b.restartAll()
		b.awaitFailed(b.mails)
	})
	b.others.compareSchedule()
	if failed := int(b.status().Tasks.Failed); failed != b.mails {
		t.Errorf("%d tasks have failed, want the %d mails", failed, b.mails)
	}
	b.awaitEqualNodes()
}

// backlog drives the mails through their incidents.
type backlog struct {
	*farm
	others *bystanders
	peaks  *peaks
	mails  int // that the farm has accepted
}

// live lives through the next step with an incident, and logs its figures.
func (b *backlog) live(name string, incident func()) {
	began := time.Now()
	b.stall.Reset(patience)
	b.others.nextStep()
	incident()
	pause := b.others.endStep()
	resident, mapped := b.peaks.take()
	b.t.Logf("%s: took %v, longest pause %v, peak of a node %d MiB resident and %d MiB for ulimit, account then at %d%%",
		name, time.Since(began).Round(time.Second), pause.Round(10*time.Millisecond), resident, mapped, b.percentUsed())
}

// newMail returns a task with an input of 800 bytes, which stays in memory.
func (b *backlog) newMail(number int) tasks.Task {
	c := b.others.calendar
	times := tasks.Task{At: c.start.Add(c.delayOf(startStep)), Deadline: c.start.Add(c.delayOf(deadlineStep))}
	return mail.With(times).Task(fmt.Sprintf("%0798d", number))
}

// fill fills the account. Only subtasks can exceed its limit, so the pages come first, and run
// last.
func (b *backlog) fill(percent int) {
	_, limit := b.account()
	pages := make([]tasks.Task, 2*limit*(percent-100)/100/mailMemory/mailsPerPage) // twice as many as fit
	for i := range pages {
		pages[i] = page.Task(i)
	}
	b.submit(pages)
	b.submitUntilRefused()
	if len(pages) > 0 {
		b.runPages(percent)
		b.mails += (len(pages) - int(b.status().Tasks.Cancelled)) * mailsPerPage
	}
	b.t.Logf("%d mails wait", b.mails)
	if used := b.percentUsed(); used < percent-1 || used > percent+1 {
		b.t.Fatalf("the account is at %d%%, want %d%%", used, percent)
	}
}

func (b *backlog) submitUntilRefused() {
	for {
		list := make([]tasks.Task, 1000)
		for i := range list {
			list[i] = b.newMail(b.mails + i)
			list[i].ID = fmt.Sprintf("mail-%016x", uint64(b.mails+i)*0x9e3779b97f4a7c15) // scattered over the state file
		}
		submitted, err := b.SubmitMany(b.life, list)
		for _, s := range submitted {
			if s != nil {
				b.mails++
			}
		}
		if errors.Is(err, tasks.ErrNoRoom) {
			return
		}
		b.must(err)
		b.stall.Reset(patience)
	}
}

// runPages runs pages until the account has reached a percentage, and cancels the others.
func (b *backlog) runPages(percent int) {
	mux := tasks.NewMux()
	page.Handle(mux, func(ctx context.Context, number int) (none, error) {
		for i := range mailsPerPage {
			if _, err := tasks.FromContext(ctx).Submit(b.newMail(number*mailsPerPage + i)); err != nil {
				return none{}, err
			}
		}
		return none{}, nil
	})
	stop := b.serve(mux, 2)
	b.awaitCount("percent of the account", percent, b.percentUsed)
	stop()
	for _, err := range b.CancelAll(b.life, tasks.Filter{Queue: campaignQueue}) {
		b.must(err)
	}
	b.awaitIdle(campaignQueue)
}

// restartAll kills all nodes, so that they must load the backlog and replay their logs.
func (b *backlog) restartAll() {
	for node := range b.nodes.Nodes() {
		b.must(b.nodes.Kill(node))
	}
	var starts errgroup.Group // no node is ready without a majority
	for node := range b.nodes.Nodes() {
		starts.Go(func() error { return b.nodes.Restart(b.life, node) })
	}
	if err := starts.Wait(); !errors.Is(err, context.DeadlineExceeded) { // a slow node continues to load
		b.must(err)
	}
	b.awaitCount("answering nodes", len(b.nodes.Nodes()), func() int {
		return len(slices.DeleteFunc(b.status().Nodes, func(n tasks.NodeStatus) bool { return n.Applied == 0 }))
	})
}

func (b *backlog) awaitStart() {
	b.awaitCount("mails that can start", b.mails, func() int {
		q, err := b.Queue(b.life, mailQueue)
		b.must(err)
		return q.Waiting
	})
}

// failEachMail runs a worker whose provider is down, until each mail waits for a retry.
func (b *backlog) failEachMail() {
	var seen sync.Map
	var tried atomic.Int64
	mux := tasks.NewMux()
	mail.Handle(mux, func(ctx context.Context, _ string) (none, error) {
		if _, again := seen.LoadOrStore(tasks.FromContext(ctx).Task, true); !again {
			tried.Add(1)
		}
		return none{}, errors.New("503 Service Unavailable")
	})
	stop := b.serve(mux, mailSlots)
	defer stop()
	b.awaitCount("tried mails", b.mails, func() int { return int(tried.Load()) })
	b.awaitIdle(mailQueue)
}

func (b *backlog) awaitFailed(want int) {
	b.awaitCount("failed mails", want, func() int {
		q, err := b.Queue(b.life, mailQueue)
		b.must(err)
		return b.mails - q.Waiting - q.Delayed - q.Running
	})
}

var accountLine = regexp.MustCompile(`(?m)^farm_limit_(used|max)\{.*limit="memory"\} (\S+)$`)

// account returns the bytes in the memory budget, and its limit.
func (f *farm) account() (used, limit int) {
	figures := map[string]int{}
	f.await(func() error {
		for node := range f.nodes.Nodes() {
			for _, line := range accountLine.FindAllStringSubmatch(f.scrape(node), -1) {
				bytes, err := strconv.ParseFloat(line[2], 64)
				f.must(err)
				figures[line[1]] = int(bytes)
			}
		}
		if len(figures) == 0 {
			return errors.New("no node leads, or the account has no limit")
		}
		return nil
	})
	return figures["used"], figures["max"]
}

// percentUsed returns the rounded usage of the account.
func (f *farm) percentUsed() int {
	used, limit := f.account()
	return (100*used + limit/2) / limit
}
