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

// This file makes the numbers in a user's JSON value behave as numbers in a template of -o: they
// print as they were spelled, printf can format them, a zero is false, and lt, eq and the other
// comparisons accept any two of them.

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
// So a zero is a slice of length 0, which keeps its spelling in its spare capacity.
type zero []number

func newZero(spelling number) zero { return zero{spelling}[:0] }

func (z zero) spelling() number              { return z[:1][0] }
func (z zero) MarshalJSON() ([]byte, error)  { return z.spelling().MarshalJSON() }
func (z zero) Format(f fmt.State, verb rune) { z.spelling().Format(f, verb) }

// withNumbers replaces each json.Number in a decoded value by a number or a zero.
func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if f, _ := v.Float64(); f == 0 {
			return newZero(number(v))
		}
		return number(v)
	case []any:
		for i, elem := range v {
			v[i] = withNumbers(elem)
		}
	case map[string]any:
		for key, elem := range v {
			v[key] = withNumbers(elem)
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
	textA, textB := strings.TrimSpace(fmt.Sprint(a)), strings.TrimSpace(fmt.Sprint(b))
	intA, isIntA := new(big.Int).SetString(textA, 10)
	intB, isIntB := new(big.Int).SetString(textB, 10)
	if isIntA && isIntB {
		return order(intA.Cmp(intB))
	}
	floatA, errA := strconv.ParseFloat(textA, 64)
	floatB, errB := strconv.ParseFloat(textB, 64)
	switch {
	case errA != nil || errB != nil:
		return incomparable
	case math.IsNaN(floatA) || math.IsNaN(floatB):
		return unordered
	}
	return order(cmp.Compare(floatA, floatB))
}

func isText(v any) bool {
	_, isNumber := v.(number)
	return !isNumber && reflect.ValueOf(v).Kind() == reflect.String
}

// equalsAny reports whether a equals one of the other values. Values of different kinds differ, but
// lists and objects can only be compared with nil.
func equalsAny(a, first any, more ...any) (bool, error) {
	for _, b := range append([]any{first}, more...) {
		switch result := compare(a, b); {
		case result == equal:
			return true, nil
		case result != incomparable:
			continue
		case a == nil && b == nil:
			return true, nil
		case a == nil || b == nil:
			continue // nil differs from every other value
		case isComposite(a) || isComposite(b):
			return false, mismatch(a, b)
		case a == b:
			return true, nil
		}
	}
	return false, nil
}

// isComposite reports whether v is a list or an object.
func isComposite(v any) bool {
	_, isZero := v.(zero)
	return !isZero && !reflect.TypeOf(v).Comparable()
}

func mismatch(a, b any) error {
	x, _ := json.Marshal(a) // a template has only values of JSON
	y, _ := json.Marshal(b)
	return fmt.Errorf("cannot compare %.40s with %.40s", x, y)
}
