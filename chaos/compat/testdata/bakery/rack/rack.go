// Package rack has the methods of the bakery.
package rack

import (
	"errors"
	"time"

	"farm"
)

// A Rack holds up to 100 loaves.
type Rack struct {
	Loaves int
	Orders []string
	Baked  int
}

//farm:read
func (r *Rack) Count() int { return r.Loaves }

func (r *Rack) Add(n int) (int, error) {
	if r.Loaves+n > 100 {
		return 0, errors.New("the rack is full")
	}
	r.Loaves += n
	return r.Loaves, nil
}

// Give moves loaves to another rack. Given takes them back if that one is full.
func (r *Rack) Give(to string, n int) {
	r.Loaves -= n
	farm.To(to).Reply((*Rack).Given, n).Send((*Rack).Add, n)
}

func (r *Rack) Given(reply farm.Reply[int], n int) {
	if reply.Err != nil {
		r.Loaves += n
	}
}

// Age removes a loaf, now and on each further day.
func (r *Rack) Age() {
	r.Loaves--
	farm.To(farm.Namespace()).Named("age").After(24 * time.Hour).Send((*Rack).Age)
}

func (r *Rack) Close() {
	farm.CancelTimer("age")
	farm.RemoveNamespace()
}

// Turn bakes for the next rack of its group, for three rounds.
func (r *Rack) Turn() {
	names, me := farm.Group()
	farm.To(names[(me+1)%len(names)]).With(farm.Task{Retries: 1}).Needing(farm.Needs{}).Send((*Rack).Add, farm.Round()*(me+1))
	if farm.Round() == 3 {
		farm.VoteToStop()
	}
}

func (r *Rack) Order(what string) { r.Orders = append(r.Orders, what) }

// Bake takes the oldest order.
func (r *Rack) Bake() []any {
	what := r.Orders[0]
	r.Orders = r.Orders[1:]
	r.Baked++
	return []any{what, r.Baked, farm.Arg("flour"), farm.TaskID()}
}
