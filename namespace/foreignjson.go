package namespace

import (
	"bytes"
	"strings"

	"farm/engine/cell"
	"farm/namespace/internal/item"
	"farm/namespace/value"
)

// checkForeignJSON returns an error if the JSON text from which a unit was made would erase or misread a value in a variable.
// That can happen to a type whose JSON methods exist only in its program.
func checkForeignJSON(items Items, name string, v item.Var, text, unit []byte) error {
	var hasMarks, isField bool
	for key, b := range items {
		if declared, ok := strings.CutPrefix(key, item.DeclPrefix); ok {
			hasMarks = hasMarks || strings.HasSuffix(declared, value.InGoForm)
			isField = isField || declaresField(key, b, name)
		}
	}
	if !hasMarks && !isField {
		return nil
	}
	isMarked := func(typ string) bool { return items[item.DeclPrefix+typ+value.InGoForm] != nil }
	return value.Replacement{Stored: v.Data, Given: unit, JSON: text, IsMarked: isMarked, MayLackMarks: isField}.Check()
}

// declaresField reports whether an item is a struct with the given field, as the receiver of a program is for each of its
// variables.
func declaresField(key string, b []byte, name string) bool {
	if !bytes.Contains(b, []byte(name)) { // most declarations need no parser
		return false
	}
	d, err := item.ParseDecl(key, b)
	if err != nil || cell.DeclKind(d.Kind) != cell.KindType {
		return false
	}
	spec, err := parseTypeSpec(d.Source, strings.TrimPrefix(key, item.DeclPrefix))
	return err == nil && fieldTexts(spec.Type)[name] != ""
}
