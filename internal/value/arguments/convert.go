package arguments

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/internal/value/gotypes"
)

// Input has the arguments of one call.
type Input struct {
	JSON  []byte // one value, or an array if there are several arguments
	Exact []byte // exact encodings of the values that JSON cannot express, from frame.AppendExact; usually nil
}

// Converter converts the inputs of one task. It is not safe for concurrent use.
type Converter struct {
	stage        *Stage
	parameters   *records.Type
	types        []*records.Type // of the arguments; an element is nil if the function takes any JSON
	signatureErr error           // the function cannot take these arguments at all
	fitter       *records.Values // adapts the JSON of a result to the type of its parameter
	lists        *Input          // the converted Stage.Lists, with commas between them; nil before their first use
}

// NewConverter returns the converter for a function. parameters is a result of records.Parameters,
// or nil for a function that reads JSON itself. With strict, a key without a field is an error.
func NewConverter(s *Stage, parameters *records.Type, strict bool) *Converter {
	c := &Converter{
		stage:      s,
		parameters: parameters,
		types:      make([]*records.Type, len(s.Jobs)),
		fitter:     records.NewValues(records.ValueOptions{Strict: strict}),
	}
	if parameters != nil && !parameters.TakesNothing() {
		c.types, c.signatureErr = parameters.Arguments(len(s.Jobs))
	}
	return c
}

// Convert returns the arguments for an input from AppendResult or Refusal.
func (c *Converter) Convert(packed []byte) (in Input, err error) {
	r := wire.NewReader(packed)
	switch {
	case len(packed) > 0 && packed[0] == refusalForm:
		r.Byte() // skips the form
		return in, errors.New(r.String())
	case c.parameters != nil && c.parameters.TakesNothing():
		return Input{JSON: []byte("null")}, nil
	case c.lists == nil && c.signatureErr == nil:
		c.lists, c.signatureErr = c.convertLists()
	}
	if c.signatureErr != nil {
		return in, c.signatureErr
	}
	isArray := len(c.types) > 1
	if isArray {
		in.JSON = append(in.JSON, '[')
	}
	// The first arguments belong to this input. The lists, which all inputs share, follow them.
	for i, t := range c.types[:len(c.types)-len(c.stage.Lists)] {
		if err := c.appendArgument(&in, r, t, i, wholeArgument); err != nil {
			return Input{}, fmt.Errorf("the result of job %s %w", c.stage.Jobs[i], err)
		}
	}
	if len(c.stage.Lists) > 0 {
		if !isArray { // the only argument is a list
			return *c.lists, nil
		}
		in.JSON = append(withComma(in.JSON), c.lists.JSON...)
		in.Exact = append(in.Exact, c.lists.Exact...)
	}
	if isArray {
		in.JSON = append(in.JSON, ']')
	}
	return in, r.Done()
}

// Plain returns the JSON in a packed input that is one result without an exact form, and otherwise
// nil. A caller that can read this JSON as it is need not call Convert.
func (c *Converter) Plain(packed []byte) []byte {
	if len(c.types) != 1 || len(c.stage.Lists) > 0 || len(packed) == 0 || packed[0] != valueForm {
		return nil
	}
	r := wire.NewReader(packed[1:])
	if json, exact := r.Bytes(), r.Bytes(); len(exact) == 0 {
		return json
	}
	return nil
}

// convertLists converts the arguments that have all results of a job, each to a JSON array.
func (c *Converter) convertLists() (*Input, error) {
	lists := &Input{JSON: make([]byte, 0, c.stage.Size())}
	for i, packed := range c.stage.Lists {
		argument := len(c.types) - len(c.stage.Lists) + i
		job, list := c.stage.Jobs[argument], c.types[argument]
		element, isList := list.Element()
		if !isList {
			return nil, fmt.Errorf("the function gets all results of job %s, so it needs a slice instead of %s", job, list.Name)
		}
		lists.JSON = append(withComma(lists.JSON), '[')
		position := 0
		for r := wire.NewReader(packed); len(r.Rest()) > 0; position++ {
			if err := c.appendArgument(lists, r, element, argument, position); err != nil {
				return nil, fmt.Errorf("the result of input %d of job %s %w", position, job, err)
			}
		}
		if err := list.CheckLength(position); err != nil {
			return nil, fmt.Errorf("the results of job %s do not fit: %w", job, err)
		}
		lists.JSON = append(lists.JSON, ']')
	}
	return lists, nil
}

// wholeArgument stands for the index of a result that is no element of a list.
const wholeArgument = -1

// appendArgument converts the next result of r to typ, which is nil for any JSON, and appends it to
// in. element is the index of the result in the argument, or wholeArgument. The error continues a
// sentence about the result.
func (c *Converter) appendArgument(in *Input, r *wire.Reader, typ *records.Type, argument, element int) (err error) {
	form, json, exact := r.Byte(), r.Bytes(), r.Bytes()
	// The output of a command is text, which must first become JSON.
	if typ != nil && form == outputForm {
		json, err = outputJSON(json, typ)
	}
	if err := cmp.Or(r.Err(), err); err != nil {
		return fmt.Errorf("cannot be read: %w", err)
	}
	if typ != nil {
		if json, err = c.fitter.Fit(json, typ); err != nil {
			return err
		}
	}
	in.JSON = append(withComma(in.JSON), json...)
	switch {
	case len(exact) == 0:
	case typ == nil || !typ.Tuple:
		in.Exact = frame.AppendExact(in.Exact, c.pathOf(argument, element), exact)
	case len(c.types) == 1 && gotypes.IsTuple(exact): // several results fill several parameters, which get their zones from it
		for parameter := range typ.Fields {
			in.Exact = frame.AppendExact(in.Exact, []int{parameter}, exact)
		}
	}
	return nil
}

// pathOf returns the place of a result among the function's parameters, as a list of indexes for
// frame.AppendExact.
func (c *Converter) pathOf(argument, element int) (path []int) {
	if len(c.types) > 1 && (c.parameters == nil || !c.parameters.Tuple) { // one parameter has all arguments
		path = append(path, 0)
	}
	path = append(path, argument)
	if element != wholeArgument {
		path = append(path, element)
	}
	return path
}

// withComma prepares the beginning of a JSON array, or of its content, for a further element.
func withComma(b []byte) []byte {
	if len(b) == 0 || b[len(b)-1] == '[' {
		return b
	}
	return append(b, ',')
}

// outputJSON returns the JSON for what a parameter reads from the output of a command.
func outputJSON(result []byte, t *records.Type) (json []byte, err error) {
	plain := t.NewPlain()
	// ReadOutput parses the output into the variable plain, or passes it to the function if the
	// parameter needs JSON.
	err = argv.ReadOutput(result, plain, func(printed []byte) error {
		json = printed
		return nil
	})
	switch {
	case err != nil || json != nil:
		return json, err
	case plain.Kind() == reflect.String && !utf8.ValidString(plain.String()):
		return nil, errors.New("the command has printed bytes that are not UTF-8: a []byte takes any output")
	case plain.CanFloat() && (math.IsNaN(plain.Float()) || math.IsInf(plain.Float(), 0)):
		return strconv.AppendQuote(nil, fmt.Sprint(plain.Float())), nil // JSON has them only as text
	}
	return plainjson.Marshal(plain.Interface())
}
