package records

import "encoding/json"

// The record for a function of several parameters is usually a JSON array of arguments, which has
// no place for further columns. If ReaderOptions.KeepAll asks for these columns, the record is an
// object instead. For func(x, y int) and the columns x, y and note, it is {"x":1,"y":2,"note":"a"}.

// nameArguments switches the reader to records that are objects, if the table has columns that
// belong to no parameter.
func (b *tableReader) nameArguments() {
	taken := map[string]bool{}
	var others []*column
	for i := range b.columns {
		// A column without a type belongs to no parameter.
		if col := &b.columns[i]; col.typ == nil && !col.unnamed {
			others = append(others, col)
		}
	}
	if len(others) == 0 {
		return
	}
	for n, f := range b.typ.Fields {
		name := argumentName(f.Name, n)
		taken[name] = true
		for i := range b.columns {
			// Each parameter has its own *Type, so the pointer identifies its column.
			if b.columns[i].typ == f.Type {
				b.columns[i].key = append(appendText(nil, name), ':')
			}
		}
	}
	for _, col := range others {
		name := col.name
		for taken[name] {
			name = inputPart + "_" + name
		}
		taken[name] = true
		col.typ, col.key = anyType, append(appendText(nil, name), ':')
	}
	b.namesArguments = true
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
