package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

const (
	prefix    = "customer-"        // begins the name of each customer's namespace
	timeToPay = 3 * 24 * time.Hour // from an invoice to its reminder
	pageSize  = 400                // invoices that one task submits; farm's limit is 500 subtasks
)

// Account is the state of one customer. Its months have the form 2027-01.
type Account struct {
	Price     int      // cents a month
	Received  int      // cents in all
	Confirmed []string // months whose webhook has arrived
	Paid      []string // months that are booked
	Overdue   []string // months without a payment in time
	Latest    string   // newest month in Paid
}

// Run is the input of issue. The schedule submits the zero value.
type Run struct {
	Month string
	After string // namespace at which the previous page has ended
}

// Payment names one month of one customer.
type Payment struct{ Customer, Month string }

// Invoice is a payment that the service expects.
type Invoice struct {
	Payment
	Due time.Time
}

// Letter is a mail to a customer.
type Letter struct{ To, Subject string }

type none = struct{}

var (
	account = tasks.DeclareVar[Account]("account")

	persistent = tasks.Task{Retries: 25}
	issue      = tasks.Declare[Run, none]("billing.issue", persistent)
	collect    = tasks.Declare[Invoice, none]("billing.collect", persistent)
	confirm    = tasks.Declare[Payment, none]("billing.confirm", persistent)
	mail       = tasks.Declare[Letter, none]("billing.mail", persistent)

	monthly = tasks.Schedule{Name: "invoices", Spec: "@monthly", CatchUp: tasks.CatchUpAll, Task: issue.Task(Run{})}
)

// gateway reaches the world outside farm. It must act only once for each key, because handlers repeat their calls.
type gateway interface {
	Charge(ctx context.Context, key string, p Payment, cents int) error
	Send(ctx context.Context, key string, l Letter) error
}

// service has the handlers.
type service struct {
	farm    *tasks.Client
	gateway gateway
}

func (s service) mux() *tasks.Mux {
	mux := tasks.NewMux()
	issue.Handle(mux, s.issue)
	collect.Handle(mux, s.collect)
	confirm.Handle(mux, s.confirm)
	mail.Handle(mux, s.mail)
	return mux
}

// subscribe opens an account, unless the customer has one.
func subscribe(ctx context.Context, c *tasks.Client, customer string, price int) error {
	return c.Update(ctx, func(tx *tasks.Tx) error {
		own := tx.Namespace(prefix + customer)
		if _, err := account.Get(ctx, own); !errors.Is(err, tasks.ErrNotFound) {
			return err
		}
		return account.Set(ctx, own, Account{Price: price})
	})
}

// issue submits the invoices for one page of customers, and a task for the next page.
func (s service) issue(ctx context.Context, run Run) (none, error) {
	attempt := tasks.FromContext(ctx)
	if run.Month == "" {
		run.Month = attempt.Scheduled.Format("2006-01")
	}
	rest, err := s.farm.Namespaces(ctx, prefix+"*")
	if err != nil {
		return none{}, err
	}
	rest = slices.DeleteFunc(rest, func(n *tasks.NamespaceInfo) bool { return n.Name <= run.After })
	for _, n := range rest[:min(len(rest), pageSize)] {
		invoice := Invoice{Payment{strings.TrimPrefix(n.Name, prefix), run.Month}, attempt.Now().Add(timeToPay)}
		if _, err := attempt.Submit(collect.Task(invoice)); err != nil {
			return none{}, err
		}
		run.After = n.Name
	}
	if len(rest) > pageSize {
		_, err = attempt.Submit(issue.Task(run))
	}
	return none{}, err
}

// collect charges a customer, and waits for the webhook or the due date. It starts again after each wait.
func (s service) collect(ctx context.Context, in Invoice) (none, error) {
	attempt := tasks.FromContext(ctx)
	a, err := account.Get(ctx, home(ctx, in.Customer))
	switch {
	case err != nil:
		return none{}, err
	case slices.Contains(a.Paid, in.Month), slices.Contains(a.Overdue, in.Month): // the month was issued twice
		return none{}, nil
	case slices.Contains(a.Confirmed, in.Month):
		return none{}, book(ctx, a, in.Payment)
	}
	if err := s.gateway.Charge(ctx, in.Customer+":"+in.Month, in.Payment, a.Price); err != nil {
		return none{}, err
	}
	if attempt.Now().Before(in.Due) {
		return none{}, tasks.WaitForChange(in.Due)
	}
	a.Overdue = append(a.Overdue, in.Month)
	return none{}, saveAndTell(ctx, a, Letter{in.Customer, "reminder for " + in.Month})
}

// confirm records a webhook, which wakes collect. It books a late payment itself.
func (service) confirm(ctx context.Context, p Payment) (none, error) {
	a, err := account.Get(ctx, home(ctx, p.Customer))
	if errors.Is(err, tasks.ErrNotFound) {
		return none{}, tasks.DoNotRetry(fmt.Errorf("%s has no account", p.Customer))
	}
	if err != nil || slices.Contains(a.Confirmed, p.Month) {
		return none{}, err
	}
	a.Confirmed = append(a.Confirmed, p.Month)
	if i := slices.Index(a.Overdue, p.Month); i >= 0 {
		a.Overdue = slices.Delete(a.Overdue, i, i+1)
		return none{}, book(ctx, a, p)
	}
	return none{}, account.Set(ctx, home(ctx, p.Customer), a)
}

func (s service) mail(ctx context.Context, l Letter) (none, error) {
	return none{}, s.gateway.Send(ctx, tasks.FromContext(ctx).Task, l)
}

// book adds a payment to an account, and sends the receipt.
func book(ctx context.Context, a Account, p Payment) error {
	a.Received += a.Price
	a.Paid = append(a.Paid, p.Month)
	a.Latest = slices.Max(a.Paid)
	return saveAndTell(ctx, a, Letter{p.Customer, "receipt for " + p.Month})
}

// saveAndTell stores an account and submits a mail. Both commit with the handler's success, or not at all.
func saveAndTell(ctx context.Context, a Account, l Letter) error {
	_, err := tasks.FromContext(ctx).Submit(mail.Task(l))
	return errors.Join(err, account.Set(ctx, home(ctx, l.To), a))
}

// home returns a customer's namespace in the transaction of a handler.
func home(ctx context.Context, customer string) tasks.TxNamespace {
	return tasks.FromContext(ctx).Tx(ctx).Namespace(prefix + customer)
}
