package namespace

import (
	"strings"

	"farm/internal/namespace/internal/item"
)

// These functions inspect the item of a variable. The package documentation explains heads, units
// and owners.

// UnsharedHead returns the bytes of a variable's item before its data. All values of the same type
// that share no memory have this head, so a change made by SetJSON stays valid as long as the
// head is the same. It returns nil if the variable shares memory or if the bytes are not a
// variable's item.
func UnsharedHead(variable []byte) []byte {
	v, err := item.ParseVar("", variable)
	if err != nil || sharesMemory(v) {
		return nil
	}
	return variable[:len(variable)-len(v.Data)]
}

// sharesMemory reports whether a variable is in one unit with others, as their owner or not.
func sharesMemory(v item.Var) bool { return v.Owner != "" || len(v.Shares) > 0 }

// HoldsFunctions reports whether the value of a variable contains functions. The namespace keeps
// the declarations that these functions need.
func HoldsFunctions(variable []byte) bool { return item.HoldsFuncs(variable) }

// IsVariable reports whether key is the key of a variable.
func IsVariable(key string) bool { return strings.HasPrefix(key, item.VarPrefix) }

// KeysOfName returns the keys of the declaration, the import and the variable that would have the
// name in a key. For "v/x", these are "d/x", "i/x" and "v/x".
func KeysOfName(key string) []string {
	_, name, _ := strings.Cut(key, "/")
	return []string{item.DeclPrefix + name, item.ImportPrefix + name, item.VarPrefix + name}
}

// VariableHead returns a variable's item without its data. Functions of this package that do not
// look at values accept it in place of the item. It returns the bytes unchanged if they are not a
// complete head of a variable.
func VariableHead(variable []byte) []byte {
	v, err := item.ParseVar("", variable)
	if err != nil {
		return variable
	}
	return variable[:len(variable)-len(v.Data)]
}

// Owner returns the name of the variable that holds the value of this variable. It is empty if
// the variable shares no memory or owns the shared memory.
func Owner(variable []byte) string {
	v, err := item.ParseVar("", variable)
	if err != nil {
		return ""
	}
	return v.Owner
}

// UnitNames returns the variables whose values are in the item of a variable, beginning with its
// own name. It returns nil if another variable owns the value, or if the bytes are not the head of
// a variable.
func UnitNames(name string, variable []byte) []string {
	v, err := item.ParseVar("", variable)
	if err != nil || v.Owner != "" {
		return nil
	}
	return append([]string{name}, v.Shares...)
}

// UnitHeads returns the VariableHead of each variable of a unit without functions. The first name
// owns the unit, so its item is its head followed by the unit's data.
func UnitHeads(names []string, types map[string]string) [][]byte {
	heads := [][]byte{item.Var{Type: types[names[0]], Shares: names[1:]}.Encode()}
	for _, name := range names[1:] {
		heads = append(heads, item.Var{Type: types[name], Owner: names[0]}.Encode())
	}
	return heads
}
