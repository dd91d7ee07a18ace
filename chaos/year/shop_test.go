package year

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"farm/tasks"
)

// The queues of the shop, besides the default one.
const (
	carrierQueue = "carrier"
	reportQueue  = "reports"
	auditQueue   = "audits"
)

// trackerNamespace is the namespace of the poller.
const trackerNamespace = "tracker"

type none = struct{}

// order is the content of the namespace of an order.
type order struct{ Number, Customer, Cents int }

// ledger is the content of the namespace of a customer.
type ledger struct{ Orders, Cents, Audits int }

// tracker is the state of the poller. Digest depends on the time of each poll, and on their order.
type tracker struct {
	Polls  int
	Digest uint64
}

var (
	orderVar   = tasks.DeclareVar[order]("order")
	ledgerVar  = tasks.DeclareVar[ledger]("ledger")
	trackerVar = tasks.DeclareVar[tracker]("tracker")
	noteVar    = tasks.DeclareVar[string]("note")

	poll   = tasks.Declare[none, string]("poll", tasks.Task{Unique: tasks.Unique{Key: "poller"}})
	place  = tasks.Declare[order, none]("place", tasks.Task{})
	expire = tasks.Declare[int, none]("expire", tasks.Task{})
	ship   = tasks.Declare[int, string]("ship", tasks.Task{Queue: carrierQueue, Retries: 2 * outageSteps})
	render = tasks.Declare[int, string]("render", tasks.Task{Queue: reportQueue})
	audit  = tasks.Declare[int, none]("audit", tasks.Task{Queue: auditQueue})
)

func orderNamespace(number int) string      { return fmt.Sprint("order-", number) }
func customerNamespace(customer int) string { return fmt.Sprint("customer-", customer) }

// carrierError returns the 4 kB with which the carrier answers during an outage.
func carrierError(parcel, attempt int) string {
	return fmt.Sprintf("parcel %d, attempt %d: %s", parcel, attempt, strings.Repeat("<p>503</p>", 400))
}

// label returns the answer of a carrier that works.
func label(parcel int) string { return fmt.Sprint("label of parcel ", parcel) }

// report returns a result of 400 kB.
func report(number int) string { return strings.Repeat(fmt.Sprintf("%09d ", number), 40_000) }

// shop has the handlers of the service.
type shop struct {
	calendar    calendar
	carrierDown atomic.Bool
	// If nextAudit is set, the next audit calls it between its read and its commit.
	nextAudit atomic.Pointer[func()]
}

func (s *shop) mux() *tasks.Mux {
	m := tasks.NewMux()
	poll.Handle(m, s.poll)
	place.Handle(m, s.place)
	expire.Handle(m, s.expire)
	ship.Handle(m, s.ship)
	audit.Handle(m, s.audit)
	render.Handle(m, func(_ context.Context, number int) (string, error) { return report(number), nil })
	return m
}

// poll records its time, and submits the next poll. It returns the ID of that task.
func (s *shop) poll(ctx context.Context, _ none) (string, error) {
	attempt := tasks.FromContext(ctx)
	step := s.calendar.stepAt(attempt.Now())
	err := change(ctx, trackerNamespace, trackerVar, func(t *tracker) {
		t.Polls++
		t.Digest = mix(t.Digest, step)
	})
	if err != nil {
		return "", err
	}
	return attempt.Submit(poll.With(tasks.Task{Delay: s.calendar.step - time.Minute}).Task(none{}))
}

// place creates the namespace of an order, and submits its expiry.
func (s *shop) place(ctx context.Context, o order) (none, error) {
	attempt := tasks.FromContext(ctx)
	if err := orderVar.Set(ctx, attempt.Tx(ctx).Namespace(orderNamespace(o.Number)), o); err != nil {
		return none{}, err
	}
	_, err := attempt.Submit(expire.With(tasks.Task{Delay: s.calendar.delayOf(orderSteps)}).Task(o.Number))
	return none{}, err
}

// expire moves an order into the ledger of its customer, and removes its namespace.
func (s *shop) expire(ctx context.Context, number int) (none, error) {
	home := tasks.FromContext(ctx).Tx(ctx).Namespace(orderNamespace(number))
	o, err := orderVar.Get(ctx, home)
	if err != nil {
		return none{}, err
	}
	err = change(ctx, customerNamespace(o.Customer), ledgerVar, func(l *ledger) {
		l.Orders++
		l.Cents += o.Cents
	})
	if err != nil {
		return none{}, err
	}
	return none{}, home.Drop()
}

func (s *shop) ship(ctx context.Context, parcel int) (string, error) {
	if s.carrierDown.Load() {
		return "", errors.New(carrierError(parcel, tasks.FromContext(ctx).Number))
	}
	return label(parcel), nil
}

func (s *shop) audit(ctx context.Context, customer int) (none, error) {
	return none{}, change(ctx, customerNamespace(customer), ledgerVar, func(l *ledger) {
		l.Audits++
		if interrupt := s.nextAudit.Swap(nil); interrupt != nil {
			(*interrupt)()
		}
	})
}

// change changes a variable in the transaction of a handler. A missing variable begins as zero.
func change[T any](ctx context.Context, namespace string, v tasks.Var[T], edit func(*T)) error {
	home := tasks.FromContext(ctx).Tx(ctx).Namespace(namespace)
	value, err := v.Get(ctx, home)
	if err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	edit(&value)
	return v.Set(ctx, home, value)
}
