package host

import (
	"reflect"
	"slices"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// maxTestUnit limits an encoded field in a unit test, in bytes. It equals the default of a worker,
// namespace.DefaultMaxValue, which programs cannot import.
const maxTestUnit = 513 << 20

// TestObject is a receiver in a unit test. It stores its fields with the codec of a worker.
type TestObject struct {
	receiver *gotypes.Receiver
	units    []codec.Unit
}

// NewTestObject returns a zero struct, or an error if no namespace can keep its fields.
func NewTestObject(rt reflect.Type) (*TestObject, error) {
	r, err := newReceiver(rt, maxTestUnit)
	if err != nil {
		return nil, err
	}
	return &TestObject{receiver: r}, nil
}

// Another returns a zero struct of the same type.
func (o *TestObject) Another() *TestObject { return &TestObject{receiver: o.receiver.Another()} }

// Pointer returns the pointer to the struct, which never changes.
func (o *TestObject) Pointer() any { return o.receiver.Pointer.Interface() }

// Store encodes the fields.
func (o *TestObject) Store() error {
	units, err := o.receiver.Codec.Encode(o.receiver.Roots)
	if err != nil {
		return explainField(o.receiver.Pointer.Type().Elem(), err)
	}
	o.units = units
	return nil
}

// Load gives the struct the fields that another process would find after the last Store.
func (o *TestObject) Load() error {
	o.receiver.Pointer.Elem().SetZero()
	for _, u := range o.units {
		if err := o.receiver.Decode(u, false /* adopt */); err != nil {
			return err
		}
	}
	return nil
}

// Changed calls f, and returns the stored fields that it has changed.
func (o *TestObject) Changed(f func()) (fields []string) {
	before, _ := o.receiver.Codec.Encode(o.receiver.Roots) // Store has reported any error
	f()
	after, _ := o.receiver.Codec.Encode(o.receiver.Roots) // after an error, all fields count
	for _, u := range before {
		hash := hashOf(u)
		if !slices.ContainsFunc(after, func(other codec.Unit) bool { return hashOf(other) == hash }) {
			fields = append(fields, u.Names...)
		}
	}
	return fields
}
