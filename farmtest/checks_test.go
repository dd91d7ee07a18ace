package farmtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm"
	"farm/internal/work/taskopts"
)

type Coupon struct{ Cents int }

type Cart struct {
	Extra any
	Items map[string]int
	Cache int `farm:"-"`
}

// action is the body of Cart.Do.
var action func(*Cart) error

func (c *Cart) Do() (map[string]int, error) {
	err := action(c)
	return c.Items, err
}

func (c *Cart) Done(farm.Reply[struct{}]) {}

func do(f *Farm, body func(*Cart) error) any {
	action = body
	result, _ := f.Call("cart", (*Cart).Do)
	return result
}

// panicker turns the end of a test into a panic.
type panicker struct{ testing.TB }

func (panicker) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestFarmRefusesWhatAFarmRefuses(t *testing.T) {
	request := farm.To("seat").Reply((*Cart).Done)
	for want, mistake := range map[string]func(*Cart){
		"contains '@'":                   func(*Cart) { farm.To("a@b").Send((*Order).Pay) },
		`queue name "a b"`:               func(*Cart) { request.With(farm.Task{Queue: "a b"}).Send((*Seat).Reserve, "a") },
		"out of range":                   func(*Cart) { request.After(101*year).Send((*Seat).Reserve, "a") },
		"is empty":                       func(*Cart) { farm.To("").Send((*Order).Pay) },
		"it takes 1, and the call has 0": func(*Cart) { request.Send("Seat.Reserve") },
		"is not a method":                func(*Cart) { request.Send("Seat.Reserved") },
		"which has a *farmtest.Cart":     func(*Cart) { farm.To("cart").Reply((*Cart).Done).Send((*Order).Pay) },
		"a reply goes to its sender":     func(*Cart) { request.Reply((*Order).Quoted).Send("Other.Quote") },
		"Cart.Extra cannot be kept":      func(c *Cart) { c.Extra = make(chan int) },
		fmt.Sprint("the limit is ", taskopts.MaxMessages): func(*Cart) {
			for range taskopts.MaxMessages/2 + 1 {
				request.Send((*Seat).Reserve, "a")
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if text := fmt.Sprint(recover()); !strings.Contains(text, want) {
					t.Errorf("the test ends with %s", text)
				}
			}()
			do(New(panicker{t}, &Cart{}, &Order{}, &Seat{}), func(c *Cart) error {
				mistake(c)
				return nil
			})
		})
	}
}

func TestFarmStoresFields(t *testing.T) {
	f := New(t, &Cart{})
	first := do(f, func(c *Cart) error {
		*c = Cart{Extra: Coupon{Cents: 5}, Items: map[string]int{"tea": 1}, Cache: 1}
		return nil
	})
	do(f, func(c *Cart) error {
		wantEqual(t, "cache", c.Cache, 0)
		c.Extra, c.Items["tea"] = nil, 2
		return errors.New("declined")
	})
	wantEqual(t, "cart", *Object[Cart](f, "cart"), Cart{Extra: Coupon{Cents: 5}, Items: map[string]int{"tea": 1}})
	wantEqual(t, "first result", first.(map[string]int)["tea"], 1)
}

// A provider recognizes a repeated payment by the ID of its task.
func TestFarmDescribesTasks(t *testing.T) {
	var caller, message string
	var seen []string
	do(New(t, &Cart{}), func(*Cart) error {
		if message == "" {
			options := farm.Task{Retries: 1, Args: map[string]string{"currency": "EUR"}}
			caller, message = farm.TaskID(), farm.To("other").With(options).Reply((*Cart).Done).Send((*Cart).Do)
			return nil
		}
		seen = append(seen, fmt.Sprintf("%s %d %s", farm.TaskID(), farm.Attempt(), farm.Arg("currency")))
		return errors.New("busy")
	})
	wantEqual(t, "attempts", seen, []string{message + " 1 EUR", message + " 2 EUR"})
	if caller == "" || caller == message {
		t.Errorf("the call has the ID %q, and its message %q", caller, message)
	}
}
