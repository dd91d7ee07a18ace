package main

import (
	"testing"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// start runs the service on a farm in memory, and subscribes the customers of a world.
func start(t *testing.T, w *world) *taskstest.Farm {
	farm := taskstest.New(t)
	c := farm.Client()
	w.webhook = func(p Payment) error {
		_, err := confirm.Submit(t.Context(), c, p)
		return err
	}
	farm.Serve(service{c, w}.mux(), tasks.WorkerOptions{Slots: 2})
	for i, customer := range w.customers {
		must(t, subscribe(t.Context(), c, customer, 100+i))
	}
	_, err := c.Schedule(t.Context(), monthly)
	must(t, err)
	return farm
}

// beginMonth moves the clock into the next month, and returns its name.
func beginMonth(farm *taskstest.Farm) string {
	at, month := nextMonth(farm.Now())
	farm.Advance(at.Sub(farm.Now()))
	return month
}

func TestYear(t *testing.T) {
	w := newWorld(6)
	farm := start(t, w)
	var months []string
	for range 12 {
		month := beginMonth(farm)
		w.deliver(t, month, inTime, double, double, flaky)
		farm.Advance(timeToPay)
		w.deliver(t, month, late, double)
		farm.Advance(time.Minute)
		months = append(months, month)
		w.compare(t, farm.Client(), months)
	}
}

func TestReminderComesAtTheDueDate(t *testing.T) {
	w := newWorld(1)
	w.habitOf = func(Payment) habit { return missing }
	farm := start(t, w)
	month := beginMonth(farm)
	farm.Advance(timeToPay - time.Hour - time.Minute)
	if seen := w.seenBy("c0"); len(seen) != 1 {
		t.Errorf("a minute before the due date: %q", seen)
	}
	farm.Advance(2 * time.Minute)
	w.compare(t, farm.Client(), []string{month})
}

func TestSecondRunOfAMonthChangesNothing(t *testing.T) {
	w := newWorld(6)
	farm := start(t, w)
	month := beginMonth(farm)
	_, err := farm.Client().RunSchedule(t.Context(), monthly.Name)
	must(t, err)
	w.deliver(t, month, inTime, double, flaky)
	farm.Advance(timeToPay + time.Hour)
	w.deliver(t, month, late)
	farm.Advance(time.Minute)
	w.compare(t, farm.Client(), []string{month})
}

func TestMoreCustomersThanAPage(t *testing.T) {
	w := newWorld(pageSize + 1)
	w.habitOf = func(Payment) habit { return early }
	farm := start(t, w)
	w.compare(t, farm.Client(), []string{beginMonth(farm)})
}
