package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"farm/tasks"
)

// habit is the way in which the webhook of a payment arrives.
type habit int

const (
	early   habit = iota // before the charge has returned
	inTime               // while the handler waits
	double               // twice
	flaky                // in time, but the first answer to the charge gets lost
	late                 // after the reminder
	missing              // never
	habits
)

// model returns the account of a customer after some months, and what the customer has seen. It does not use farm.
func model(customer string, price int, months []string, habitOf func(Payment) habit) (a Account, seen []string) {
	a.Price = price
	for _, month := range months {
		h := habitOf(Payment{customer, month})
		seen = append(seen, fmt.Sprintf("charge of %d for %s", price, month))
		if h == late || h == missing {
			seen = append(seen, "reminder for "+month)
		}
		if h == missing {
			a.Overdue = append(a.Overdue, month)
			continue
		}
		a.Received, a.Latest = a.Received+price, month
		a.Confirmed, a.Paid = append(a.Confirmed, month), append(a.Paid, month)
		seen = append(seen, "receipt for "+month)
	}
	slices.Sort(seen)
	return a, seen
}

// world is a gateway that acts once for each key, with the customers behind it.
type world struct {
	customers []string // the price of each is 100 plus its index
	habitOf   func(Payment) habit
	webhook   func(Payment) error

	mu   sync.Mutex
	keys map[string]bool
	seen map[string][]string // by customer
}

// newWorld returns a world in which each customer has another habit each month.
func newWorld(customers int) *world {
	w := &world{keys: map[string]bool{}, seen: map[string][]string{}}
	for i := range customers {
		w.customers = append(w.customers, fmt.Sprint("c", i))
	}
	w.habitOf = func(p Payment) habit {
		at, _ := time.Parse("2006-01", p.Month)
		return habit(slices.Index(w.customers, p.Customer)+int(at.Month())) % habits
	}
	return w
}

// once records an event, and reports whether its key is new.
func (w *world) once(key, customer, event string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.keys[key] {
		return false
	}
	w.keys[key], w.seen[customer] = true, append(w.seen[customer], event)
	return true
}

func (w *world) Charge(_ context.Context, key string, p Payment, cents int) error {
	first := w.once(key, p.Customer, fmt.Sprintf("charge of %d for %s", cents, p.Month))
	switch h := w.habitOf(p); {
	case h == early:
		return w.webhook(p)
	case h == flaky && first:
		return errors.New("the connection broke")
	}
	return nil
}

func (w *world) Send(_ context.Context, key string, l Letter) error {
	w.once(key, l.To, l.Subject)
	return nil
}

// deliver sends a month's webhooks for each of the habits.
func (w *world) deliver(t *testing.T, month string, of ...habit) {
	t.Helper()
	for _, h := range of {
		for _, customer := range w.customers {
			if p := (Payment{customer, month}); w.habitOf(p) == h {
				must(t, w.webhook(p))
			}
		}
	}
}

func (w *world) seenBy(customer string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(slices.Values(w.seen[customer]))
}

// compare checks each account and customer against the model.
func (w *world) compare(t *testing.T, c *tasks.Client, months []string) {
	t.Helper()
	for i, customer := range w.customers {
		got, err := account.Get(t.Context(), c.Namespace(prefix+customer))
		must(t, err)
		want, seen := model(customer, 100+i, months, w.habitOf)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s has\n%+v, want\n%+v", customer, got, want)
		}
		if got := w.seenBy(customer); !slices.Equal(got, seen) {
			t.Errorf("%s has seen\n%q, want\n%q", customer, got, seen)
		}
	}
	status, err := c.Status(t.Context())
	must(t, err)
	if n := status.Tasks; n.Failed+n.Queued+n.Running > 0 {
		t.Errorf("tasks have failed or are left: %+v", n)
	}
}

// nextMonth returns the first hour's end in the month after now, and the name of that month.
func nextMonth(now time.Time) (time.Time, string) {
	at := time.Date(now.UTC().Year(), now.UTC().Month()+1, 1, 1, 0, 0, 0, time.UTC)
	return at, at.Format("2006-01")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
