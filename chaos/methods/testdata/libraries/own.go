package model

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/model/plans"
)

// Calls shows whether each call has a new process.
type Calls struct {
	N int `farm:"-"`
}

func (c *Calls) Step(int) string {
	c.N++
	return fmt.Sprint(c.N)
}

type Visits struct{ V map[time.Time]int }

func (v *Visits) Step(i int) string {
	if i == 0 {
		v.V = map[time.Time]int{}
	}
	v.V[time.Date(2026, 3, 1, 0, 0, 0, 0, plans.Zone)]++
	return fmt.Sprint(v.V)
}

type ErrorType struct{ V error }

func (e *ErrorType) Step(i int) string {
	limit, _ := errors.AsType[*plans.LimitError](e.V)
	e.V = fmt.Errorf("step: %w", &plans.LimitError{Limit: i})
	return fmt.Sprint(limit)
}

type ErrorValue struct{ V error }

func (e *ErrorValue) Step(int) string {
	defer func() { e.V = plans.ErrClosed }()
	return fmt.Sprint(errors.Is(e.V, plans.ErrClosed))
}

type Customer struct{ V *plans.Plan }

func (c *Customer) Step(int) string {
	defer func() { c.V = plans.Find("pro") }()
	return fmt.Sprint(c.V == plans.Find("pro"))
}

type Lazy struct {
	once  sync.Once
	index []int `farm:"-"`
}

func (l *Lazy) Step(int) string {
	l.once.Do(func() { l.index = []int{1} })
	return fmt.Sprint(l.index)
}
