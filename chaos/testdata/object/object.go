// Package object is the program that the scenario "objects" deploys. Each method adds a line to the log of its object.
// The parameter op is the number of the client's call in the history.
package object

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"farm"
)

// build differs between the two programs that the scenario deploys in turn.
const build = "BUILD"

var errDeclined = errors.New("declined")

type Object struct {
	Log []string

	N       int    // of Count
	Padding []byte // makes a counter large
}

// phase returns how far the harness has come with its deployments.
func phase() int {
	b, err := os.ReadFile("gates/phase")
	if err != nil {
		panic(err)
	}
	n, err := strconv.Atoi(string(b))
	if err != nil {
		panic(err)
	}
	return n
}

// note adds a line, and returns its number.
func (o *Object) note(method string, op int) int {
	o.Log = append(o.Log, line(method, op))
	return len(o.Log)
}

func line(method string, op int) string {
	return fmt.Sprintf("%s %d %s/%s %d", method, op, build, farm.Arg("edition"), phase())
}

// Count adds no line, because the check of linearizability covers it.
func (o *Object) Count(padding int) int {
	if len(o.Padding) != padding {
		o.Padding = make([]byte, padding)
	}
	o.N++
	return o.N
}

type Sight struct {
	N    int
	Line string
}

// Peek returns the counter, and the line that it would add to the log.
//
//farm:read
func (o *Object) Peek(op int) Sight { return Sight{o.N, line("Peek", op)} }

func after(ms int) farm.Message {
	return farm.To(farm.Namespace()).After(time.Duration(ms) * time.Millisecond)
}

func (o *Object) Arm(op, ms int) int {
	after(ms).Named("alarm").Send((*Object).Ring, op)
	return o.note("Arm", op)
}

func (o *Object) Disarm(op, _ int) int {
	farm.CancelTimer("alarm")
	return o.note("Disarm", op)
}

func (o *Object) Ring(op int) { o.note("Ring", op) }

func (o *Object) Sleep(op, ms int) int {
	after(ms).Send((*Object).Wake, op)
	return o.note("Sleep", op)
}

func (o *Object) Wake(op int) { o.note("Wake", op) }

// Decline must leave neither its line nor its timer.
func (o *Object) Decline(op, ms int) error {
	o.Arm(op, ms)
	return errDeclined
}

func (o *Object) Ask(op, ms int, to string) int {
	farm.To(to).After(time.Duration(ms)*time.Millisecond).Reply((*Object).Hear, op).Send((*Object).Serve, op)
	return o.note("Ask", op)
}

// Serve declines the requests with odd numbers.
func (o *Object) Serve(op int) (int, error) {
	o.note("Serve", op)
	if op%2 == 1 {
		return 0, errDeclined
	}
	return op, nil
}

func (o *Object) Hear(r farm.Reply[int], op int) {
	want := fmt.Sprint(op, nil, false)
	if op%2 == 1 {
		want = fmt.Sprint(0, errDeclined, false)
	}
	if fmt.Sprint(r.Value, r.Err, r.Unanswered) == want {
		o.note("Hear", op)
	} else {
		o.note("Mishear", op)
	}
}

// Hold runs until the harness has reached a phase.
func (o *Object) Hold(ctx context.Context, op, until int) (int, error) {
	for phase() < until && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	return o.note("Hold", op), ctx.Err()
}

// Close removes the object, whose log survives as the result.
func (o *Object) Close(op, _ int) []string {
	farm.RemoveNamespace()
	o.note("Close", op)
	return o.Log
}
