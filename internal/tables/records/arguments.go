package records

import (
	"encoding/json"
	"strconv"
)

// The record for a function of several parameters is usually a JSON array of arguments, which has
// no place for further columns. If ReaderOptions.KeepAll asks for these columns, the record is an
// object instead. For func(x, y int) and the columns x, y and note, it is {"x":1,"y":2,"note":"a"}.

// nameArguments switches the reader to records that are objects, if the table has columns that
// belong to no parameter.
func (tr *tableReader) nameArguments() {
	taken := map[string]bool{}
	var others []*column
	for i := range tr.columns {
		// A column without a type belongs to no parameter.
		if col := &tr.columns[i]; col.typ == nil && !col.unnamed {
			others = append(others, col)
		}
	}
	if len(others) == 0 {
		return
	}
	for n, f := range tr.typ.Fields {
		name := argumentName(f.Name, n)
		taken[name] = true
		for i := range tr.columns {
			// Each parameter has its own *Type, so the pointer identifies its column.
			if tr.columns[i].typ == f.Type {
				tr.columns[i].key = keyWithColon(name)
			}
		}
	}
	// A further column gets the prefix "input_" until its name is free.
	for _, col := range others {
		name := col.name
		for taken[name] {
			name = inputPart + "_" + name
		}
		taken[name] = true
		col.typ = anyType
		col.key = keyWithColon(name)
	}
	tr.namesArguments = true
}

// NameArguments returns the list of a function's arguments as an object with the names of its
// parameters. It returns any other input unchanged.
func NameArguments(input json.RawMessage, parameters []string) json.RawMessage {
	list := trimBlank(input)
	if len(parameters) < 2 || shapeOf(list) != ListShape {
		return input
	}
	out, n := []byte{'{'}, 0
	for _, value := range members(list) {
		if n == len(parameters) {
			return input
		}
		out = append(appendText(out, argumentName(parameters[n], n)), ':')
		out = append(append(out, value...), ',')
		n++
	}
	if n < len(parameters) {
		return input
	}
	out[len(out)-1] = '}' // replaces the last comma
	return out
}

// Arguments is the inverse of NameArguments. If the input is an object, which can have further
// keys, Arguments returns the values of the parameters as a list, and reports true. It returns any
// other input unchanged.
func Arguments(input json.RawMessage, parameters []string) (list json.RawMessage, isObject bool) {
	if shapeOf(input) != ObjectShape {
		return input, false
	}
	values := map[string]json.RawMessage{}
	for name, value := range Parts(input) {
		values[name] = value
	}
	list = []byte{'['}
	for n, parameter := range parameters {
		value, ok := values[argumentName(parameter, n)]
		if !ok { // --zero has allowed the table to lack this parameter
			value = json.RawMessage("null")
		}
		list = append(appendKey(list, nil), value...)
	}
	return append(list, ']'), true
}

// argumentName returns the name of the column for the parameter at index i.
func argumentName(parameter string, i int) string {
	if parameter == "" || parameter == "_" {
		return inputPart + strconv.Itoa(i+1)
	}
	return parameter
}
