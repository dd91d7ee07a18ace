package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"farm/tasks"
)

// The calls of deployed objects. Each kind is a method in testdata/object, and most take Arg as a
// delay in milliseconds.
const (
	objectType = "Object."

	opArm     = objectType + "Arm"     // set or replace the named timer, which calls Ring
	opDisarm  = objectType + "Disarm"  // cancel it
	opSleep   = objectType + "Sleep"   // set a timer without a name, which calls Wake
	opDecline = objectType + "Decline" // like Arm, but return an error
	opAsk     = objectType + "Ask"     // send a request to Serve in the object To, whose reply calls Hear
	opHold    = objectType + "Hold"    // run until the harness begins phase Arg
	opClose   = objectType + "Close"   // remove the object, and return its log
)

const (
	objectNamespaces = 5
	// objectDelay limits the delays in milliseconds. It is about the time between two calls of an
	// object, so that timers race with them.
	objectDelay = 200
)

// calling is the Traffic.Mix of the calls of objects.
var calling = map[string]int{opArm: 10, opDisarm: 3, opSleep: 5, opDecline: 3, opAsk: 10, opClose: 2, opCount: 6, opPeek: 12}

func (o *Op) onObject() bool { return strings.HasPrefix(o.Kind, objectType) }

// objectCall calls a random object.
func (l *load) objectCall(ctx context.Context, o *Op, r *rand.Rand) {
	numbers := r.Perm(objectNamespaces)
	o.Namespace, o.Task = fmt.Sprint("object-", numbers[0]), tasks.NewID()
	o.Arg = r.IntN(2) * r.IntN(objectDelay) // half of the calls have no delay
	if o.Kind == opAsk {
		o.To = fmt.Sprint("object-", numbers[1])
	}
	l.callMethod(ctx, o)
}

// callMethod calls a method through the client whose token has the role "call", and records the
// call.
func (l *load) callMethod(ctx context.Context, o *Op) {
	l.history.call(o)
	args := []any{o.N, o.Arg}
	if o.To != "" {
		args = append(args, o.To)
	}
	t := tasks.Method(o.Kind, args...)
	t.ID, t.Namespace = o.Task, o.Namespace
	i, err := l.caller.Run(ctx, t)
	l.answer(o, err, i)
	if o.Outcome == refused {
		l.violate(promiseLive, "farm has refused %s in %s: %v", o.Kind, o.Namespace, err)
	}
}
