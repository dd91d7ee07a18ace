// Package form lets a client make the stored item of a variable, so that no node has to parse or
// hold a large value.
//
// To set a variable, farm needs the new value and the namespace's declarations. The client has the
// value, and only the leader has the declarations. So the work is divided: package namespace
// applies the rules to the types alone, and describes the outcome as a Form. The client converts
// its value to that form, and the leader checks the result.
//
// A form covers only the usual case, in which setting the variable simply succeeds. If the value
// does not fit, or the rules must compare it with the old value, the client sends it unconverted,
// and the leader finds another type for the variable, or the error.
package form

import (
	"bytes"
	"errors"

	"farm/internal/base/text/plainjson"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// Form is one byte with a rule, followed by the item of a variable that ends after the descriptions
// of its types. The empty Form means that the leader needs the value.
type Form []byte

// The rules. The numbers are part of farm's API.
const (
	ruleInfer   = 1 // the type of the new variable follows from the value; no item follows
	ruleConvert = 2 // the value must get the type that the item describes
	ruleReplace = 3 // ruleConvert for a variable with data, which JSON must not clear
)

// rule and variable return the two parts of a form that is not empty.
func (f Form) rule() byte                  { return f[0] }
func (f Form) variable() (item.Var, error) { return item.ParseVar("", f[1:]) }

// Inferred is the form of a new variable whose type follows from its value.
func Inferred() Form { return Form{ruleInfer} }

// Typed returns the form of a variable whose type is known. typ is that type as Go source, and
// header is the beginning of a unit that describes it. hasData means that JSON replaces a value
// that is not zero.
func Typed(typ string, header []byte, hasData bool) Form {
	f := Form{ruleConvert}
	if hasData {
		f = Form{ruleReplace}
	}
	f = append(f, item.Var{Type: typ, Data: header}.Encode()...)
	const typesInInterfaces = 0 // their number completes the descriptions of the types
	return append(f, typesInInterfaces)
}

// Source is the new value of a variable before its conversion. The fields are those of
// namespace.Given.
type Source struct {
	Value        []byte
	Unit, Strict bool
	Mode         gotypes.Mode
}

// ErrNeedsLeader means that a client cannot make an item.
var ErrNeedsLeader = errors.New("only the leader can convert the value")

// HeadFor returns the variable's head, which is its item without the encoded value, if a unit in
// the mode Exact already has the form's type. It returns nil if the unit needs a conversion. It
// reads only the beginning of the unit.
func (f Form) HeadFor(unit []byte) []byte {
	if len(f) == 0 {
		return nil
	}
	variable, err := f.variable()
	if err != nil || !bytes.HasPrefix(unit, variable.Data) {
		return nil
	}
	return item.Var{Type: variable.Type}.Encode()
}

// Make returns the item for a value in two parts: the variable's head, and a unit that can share
// the memory of the value. Its errors are ErrNeedsLeader, and those of a conversion by package
// gotypes or valuejson.
func (f Form) Make(source Source) (head, unit []byte, err error) {
	var variable item.Var
	switch {
	case len(f) == 0:
		err = ErrNeedsLeader
	case f.rule() == ruleInfer && source.Unit:
		unit, variable.Type, err = source.Mode.Infer(source.Value)
	case f.rule() == ruleInfer:
		unit, variable.Type, err = valuejson.InferJSON(source.Value)
	// A notebook can pass the stored form of a variable in place of JSON, which needs no
	// conversion.
	case !source.Unit && f.HeadFor(source.Value) != nil && codec.HasOnlyData(source.Value):
		return f.HeadFor(source.Value), source.Value, nil
	default:
		if variable, err = f.variable(); err == nil {
			hasData := f.rule() == ruleReplace
			unit, err = source.convert(variable.Data, hasData)
		}
	}
	return item.Var{Type: variable.Type}.Encode(), unit, err
}

// convert returns the value as a unit with the type that sample describes. If JSON replaces a value
// with data, only the leader can tell whether that loses something: the JSON may say nothing about
// a field, or have U+FFFD in place of bytes that are not valid UTF-8.
func (s Source) convert(sample []byte, hasData bool) ([]byte, error) {
	opt := valuejson.ReadOptions{Strict: s.Strict}
	if s.Unit {
		return s.Mode.Convert(sample, s.Value, opt)
	}
	if hasData && plainjson.HasReplacement(s.Value) {
		return nil, ErrNeedsLeader
	}
	opt.Unexported, opt.Gaps = true, valuejson.Gaps{}
	unit, err := opt.FromJSON(sample, 0, s.Value)
	if err == nil && hasData && !opt.Gaps.IsEmpty() {
		return nil, ErrNeedsLeader
	}
	return unit, err
}
