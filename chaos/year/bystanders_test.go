package year

import (
	"context"
	"fmt"
	"sync"
	"time"

	"farm/tasks"
)

// The namespaces of the bystanders. Each has the variable count.
const (
	paymentsNamespace  = "payments"
	contextNamespace   = "context"
	remindersNamespace = "reminders"
	billsNamespace     = "bills"
)

// officeQueue is the second queue.
const officeQueue = "office"

var (
	countVar = tasks.DeclareVar[int]("count")

	// increment adds one to the count of a namespace.
	increment = tasks.Declare[string, none]("increment", tasks.Task{Queue: officeQueue})
	remind    = tasks.Declare[none, none]("remind", tasks.Task{})
)

// bystanders are the users of a full farm who have no backlog. One makes payments in a second queue
// and runs cells in a context, all the time. A timer and a schedule run once in each step.
type bystanders struct {
	*farm
	calendar calendar
	step     int

	stopRounds func()
	rounds     int           // each is one payment and one cell
	longest    time.Duration // of these tasks in the present step
}

func startBystanders(f *farm) *bystanders {
	const step = 6 * time.Hour
	for _, name := range []string{paymentsNamespace, contextNamespace, remindersNamespace, billsNamespace} {
		f.must(countVar.Set(f.life, f.Namespace(name), 0))
	}
	bills := tasks.Schedule{Name: "bills", Spec: fmt.Sprint("@every ", step), CatchUp: tasks.CatchUpAll, Task: increment.Task(billsNamespace)}
	schedule, err := f.Schedule(f.life, bills)
	f.must(err)
	b := &bystanders{farm: f, calendar: calendar{start: schedule.Next.Add(time.Minute), step: step}}
	f.must(b.calendar.enter(0))
	mux := tasks.NewMux()
	remind.Handle(mux, b.remind)
	increment.Handle(mux, func(ctx context.Context, namespace string) (none, error) {
		return none{}, change(ctx, namespace, countVar, func(n *int) { *n++ })
	})
	f.serve(mux, 4)
	b.compareSchedule() // the farm has noticed the new time
	f.submit([]tasks.Task{b.nextReminder()})
	return b
}

func (b *bystanders) nextReminder() tasks.Task {
	return remind.With(tasks.Task{Delay: b.calendar.delayOf(1)}).Task(none{})
}

// remind is the timer. It sends a message and its own successor, so it adds more tasks than it
// ends.
func (b *bystanders) remind(ctx context.Context, _ none) (none, error) {
	attempt := tasks.FromContext(ctx)
	if _, err := attempt.Submit(increment.Task(remindersNamespace)); err != nil {
		return none{}, err
	}
	_, err := attempt.Submit(b.nextReminder())
	return none{}, err
}

// nextStep moves the clocks, and plays rounds until endStep.
func (b *bystanders) nextStep() {
	b.step++
	b.longest = 0
	b.must(b.calendar.enter(b.step))
	playing, stop := context.WithCancel(b.life)
	var player sync.WaitGroup
	player.Go(func() {
		for playing.Err() == nil {
			b.runTask("payment", increment.Task(paymentsNamespace))
			b.runTask("cell", tasks.Task{Namespace: contextNamespace, Source: "count++"})
			b.rounds++
			time.Sleep(20 * time.Millisecond)
		}
	})
	b.stopRounds = func() {
		stop()
		player.Wait()
	}
}

// runTask ends the test unless a task succeeds.
func (b *bystanders) runTask(name string, task tasks.Task) {
	began := time.Now()
	if _, err := b.Run(b.life, task); err != nil {
		b.end(fmt.Errorf("%s %d: %w", name, b.rounds, err))
	}
	b.longest = max(b.longest, time.Since(began))
}

// endStep compares the payments, the context and the timer with their model. It returns the longest
// time of a task.
func (b *bystanders) endStep() time.Duration {
	b.expect(remindersNamespace, b.step)
	b.stopRounds()
	b.expect(paymentsNamespace, b.rounds)
	b.expect(contextNamespace, b.rounds)
	return b.longest
}

// compareSchedule compares the schedule with its model. The farm must have room, because schedules
// wait for that.
func (b *bystanders) compareSchedule() { b.expect(billsNamespace, 1+b.step) }

// expect waits until the count of a namespace has reached a number, which it must not exceed.
func (b *bystanders) expect(namespace string, want int) {
	b.t.Helper()
	count := func() int {
		n, err := countVar.Get(b.life, b.Namespace(namespace))
		b.must(err)
		return n
	}
	b.awaitCount(namespace, want, count)
	b.awaitIdle(officeQueue)
	if got := count(); got != want {
		b.t.Fatalf("the count of %s is %d, want %d", namespace, got, want)
	}
}
