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

// objectMix is the Traffic.Mix of the calls of deployed objects.
var objectMix = map[string]int{opArm: 10, opDisarm: 3, opSleep: 5, opDecline: 3, opAsk: 10, opClose: 2, opCount: 6, opPeek: 12}

// onObject reports whether the call is a method of a deployed object that keeps a log.
func (o *Op) onObject() bool { return strings.HasPrefix(o.Kind, objectType) }

// objectCall calls a random object.
func (l *loadGenerator) objectCall(ctx context.Context, op *Op, r *rand.Rand) {
	numbers := r.Perm(objectNamespaces) // the called object, and another one for a request
	op.Namespace, op.Task = fmt.Sprint("object-", numbers[0]), tasks.NewID()
	op.Arg = r.IntN(2) * r.IntN(objectDelay) // half of the calls have no delay
	if op.Kind == opAsk {
		op.To = fmt.Sprint("object-", numbers[1])
	}
	l.callMethod(ctx, op)
}

// callMethod calls a method through the client whose token has the role "call", and records the
// call.
func (l *loadGenerator) callMethod(ctx context.Context, op *Op) {
	l.history.recordCall(op)
	args := []any{op.N, op.Arg}
	if op.To != "" {
		args = append(args, op.To)
	}
	t := tasks.Method(op.Kind, args...)
	t.ID, t.Namespace = op.Task, op.Namespace
	info, err := l.objectClient.Run(ctx, t)
	l.recordAnswer(op, err, info)
	if op.Outcome == outcomeRefused {
		l.violate(promiseLive, "farm has refused %s in %s: %v", op.Kind, op.Namespace, err)
	}
}
