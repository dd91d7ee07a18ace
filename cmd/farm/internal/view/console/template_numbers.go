package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

// number is a number in a user's value. It keeps its spelling, because a float64 would round a
// large integer, and would print 1000000.5 with an exponent.
type number string

func (n number) MarshalJSON() ([]byte, error) { return []byte(n), nil }

// Format gives printf the kind of value that its verb needs.
func (n number) Format(f fmt.State, verb rune) {
	var v any = string(n)
	if whole, ok := new(big.Int).SetString(string(n), 10); ok && verb == 'd' {
		v = whole
	} else if strings.ContainsRune("deEfFgG", verb) {
		v, _ = strconv.ParseFloat(string(n), 64) // beyond the range, the result is an infinity
	}
	fmt.Fprintf(f, fmt.FormatString(f, verb), v)
}

// zero is a number such as 0 or 0.00, which must be false in a condition. The type number cannot do
// that, because a template takes each string for true unless it is empty. An empty slice is false.
// So a zero is a slice of length 0, which keeps its spelling in its spare capacity: z[:1][0].
type zero []number

func (z zero) MarshalJSON() ([]byte, error)  { return z[:1][0].MarshalJSON() }
func (z zero) Format(f fmt.State, verb rune) { z[:1][0].Format(f, verb) }

// withNumbers replaces each json.Number in a decoded value by a number or a zero.
func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if f, _ := v.Float64(); f == 0 {
			return zero{number(v)}[:0]
		}
		return number(v)
	case []any:
		for i, x := range v {
			v[i] = withNumbers(x)
		}
	case map[string]any:
		for key, x := range v {
			v[key] = withNumbers(x)
		}
	}
	return v
}

// comparisons replace the functions of package template, which refuse to compare 2.5 with 2.
func comparisons() template.FuncMap {
	ordered := func(wanted ...order) any {
		return func(a, b any) (bool, error) {
			if o := compare(a, b); o != incomparable {
				return slices.Contains(wanted, o), nil
			}
			return false, mismatch(a, b)
		}
	}
	return template.FuncMap{
		"lt": ordered(less), "le": ordered(less, equal), "gt": ordered(greater), "ge": ordered(greater, equal),
		"eq": equalsAny,
		"ne": func(a, b any) (bool, error) {
			same, err := equalsAny(a, b)
			return !same, err
		},
	}
}

// order is the result of a comparison. The first three have the values of cmp.Compare.
type order int

const (
	less order = iota - 1
	equal
	greater
	unordered // one number is NaN
	incomparable
)

// compare compares two texts, or two numbers. Beside a number, a text that spells a number counts
// as one, like the output of a command or a cell of a table.
func compare(a, b any) order {
	if isText(a) && isText(b) {
		return order(strings.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	}
	x, y := strings.TrimSpace(fmt.Sprint(a)), strings.TrimSpace(fmt.Sprint(b))
	i, isWholeX := new(big.Int).SetString(x, 10)
	j, isWholeY := new(big.Int).SetString(y, 10)
	if isWholeX && isWholeY {
		return order(i.Cmp(j))
	}
	f, errX := strconv.ParseFloat(x, 64)
	g, errY := strconv.ParseFloat(y, 64)
	switch {
	case errX != nil || errY != nil:
		return incomparable
	case math.IsNaN(f) || math.IsNaN(g):
		return unordered
	}
	return order(cmp.Compare(f, g))
}

func isText(v any) bool {
	_, isNumber := v.(number)
	return !isNumber && reflect.ValueOf(v).Kind() == reflect.String
}

// equalsAny reports whether a equals one of the other values. Values of different kinds differ, but
// lists and objects can only be compared with nil.
func equalsAny(a, first any, more ...any) (bool, error) {
	for _, b := range append([]any{first}, more...) {
		switch o := compare(a, b); {
		case o == equal:
			return true, nil
		case o != incomparable: // comparable, but not equal
		case a == nil && b == nil:
			return true, nil
		case a == nil || b == nil: // nil differs from every other value
		case isComposite(a) || isComposite(b):
			return false, mismatch(a, b)
		case a == b:
			return true, nil
		}
	}
	return false, nil
}

func isComposite(v any) bool {
	_, isZero := v.(zero)
	return !isZero && !reflect.TypeOf(v).Comparable()
}

func mismatch(a, b any) error {
	x, _ := json.Marshal(a) // a template has only values of JSON
	y, _ := json.Marshal(b)
	return fmt.Errorf("cannot compare %.40s with %.40s", x, y)
}
