package host

import (
	"fmt"
	"os"
	"reflect"
	"strings"

	"farm/internal/base/memory/gcpace"
	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// objects has the receivers of a process. It has only one, unless the process serves a deployment.
// The worker decides which of them stay.
//
// A method can keep a pointer to its fields in a package-level variable, and a method of another
// namespace can write through it. So an object compares its fields with their stored form before it
// runs again, and no object gets the memory of another.
type objects struct {
	gauge    *gcpace.Gauge                      // can be nil
	samples  map[reflect.Type]*gotypes.Receiver // one for each type, from which new objects are made; no method runs on them
	variants map[variant]*gotypes.Receiver      // the same for namespaces that keep generic types
	states   map[uint64]*state                  // by protocol.Method.Object
	last     *state                             // of the present or the last call
}

// variant identifies the type of a receiver together with the instances of generic types that a
// namespace keeps (schema.Binding.Instances).
type variant struct {
	receiver  reflect.Type
	instances string
}

func newObjects() *objects {
	return &objects{variants: map[variant]*gotypes.Receiver{}, samples: map[reflect.Type]*gotypes.Receiver{}, states: map[uint64]*state{}}
}

// enter returns the object of a call. A new object has zero fields.
func (o *objects) enter(receiver reflect.Type, method *protocol.Method) (*state, error) {
	for _, number := range method.Forget {
		delete(o.states, number)
	}
	if s := o.states[method.Object]; s != nil {
		s.othersRan = s != o.last
		o.last = s
		return s, nil
	}
	if o.samples[receiver] == nil {
		sample, err := newReceiver(receiver, method.ValueBytes)
		if err != nil {
			return nil, err
		}
		o.samples[receiver] = sample
	}
	if o.gauge == nil { // after the first sample, so that the types do not count as memory of a namespace
		o.gauge = newGauge()
	}
	s := &state{Receiver: o.samples[receiver].Another(), gauge: o.gauge, units: map[string]codec.Unit{}, isDeployed: method.Object != 0}
	s.Tracker.Notes = reportWhole
	s.replan = func(instances []string) (*gotypes.Receiver, error) { return o.sampleWith(receiver, instances) }
	o.states[method.Object] = s
	o.last = s
	return s, nil
}

// sampleWith returns the sample of a receiver for a namespace that keeps the given instances of
// generic types. The receiver stores these types as a cell does.
func (o *objects) sampleWith(receiver reflect.Type, instances []string) (*gotypes.Receiver, error) {
	key := variant{receiver: receiver, instances: strings.Join(instances, " ")}
	if o.variants[key] == nil {
		sample, err := o.samples[receiver].WithInstances(instances)
		if err != nil {
			return nil, err
		}
		registerGlobals(sample, isQuiet())
		o.variants[key] = sample
	}
	return o.variants[key], nil
}

// warnOfAlteration tells the user that a field has changed between two calls in its namespace.
func warnOfAlteration(field string) {
	const text = "warning: %s has changed between two calls in this namespace, so farm has restored its stored value. " +
		"Probably a package-level variable points into it, and a method of another namespace has written there: " +
		"keep a copy in that variable, or send a message. " +
		"Or a MarshalBinary method returns other bytes for the same value, as gob does for a map: write the keys in order\n"
	fmt.Fprintf(os.Stderr, text, field)
}
