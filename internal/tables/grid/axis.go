package grid

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"farm/internal/tables/records"
)

// Axis is a name with its values, such as seed=1..100. It stores a range as one span, and computes
// its values on demand.
type Axis struct {
	Name string

	spans []span
	kind  records.CellKind // number, bool or text; it applies if the function takes any type
}

// span is one text, or a range of numbers.
type span struct {
	end  int64 // the position in the axis after the span's last value
	text string

	// A range counts in units of 10^-places: 0..1..0.25 has first 0, step 25 and places 2.
	first, step *big.Int // nil for a text
	places      int
	width       int // least number of digits before the point
}

// maxDigits is the largest number of digits before and after the point of a number in a range.
const maxDigits = 40

// decimal matches a number of a range. Its groups are the sign, the whole part and the fraction.
var decimal = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`^([-+]?)([0-9]{1,%d})(?:\.([0-9]{1,%[1]d}))?$`, maxDigits))
})

// Parse reads NAME=VALUES. The values are separated by commas. Each one is a range, such as 1..9 or
// 0..1..0.25, or a text. A text in double quotes can contain commas, dots and doubled quotes.
// An error continues the sentence "--grid text …".
func Parse(text string) (*Axis, error) {
	name, list, ok := strings.Cut(text, "=")
	a := &Axis{Name: strings.TrimSpace(name)}
	switch {
	case !ok || a.Name == "":
		return nil, errors.New("is not NAME=VALUES, such as rate=0.1,0.2 or seed=1..100")
	case !utf8.ValidString(text):
		return nil, errors.New("is not valid UTF-8")
	}
	for more := true; more; {
		var value string
		var quoted bool
		var err error
		if value, quoted, list, err = cutValue(list); err != nil {
			return nil, err
		}
		list, more = strings.CutPrefix(list, ",")
		switch {
		case quoted:
			a.add(span{text: value}, 1, records.TextCell)
		case isRange(value):
			if err := a.addRange(value); err != nil {
				return nil, err
			}
		default:
			if err := a.refuseDashRange(value); err != nil {
				return nil, err
			}
			a.add(span{text: value}, 1, kindOf(value))
		}
	}
	return a, nil
}

// Texts returns an axis whose values are the given texts.
func Texts(name string, texts []string) *Axis {
	a := &Axis{Name: name}
	for _, text := range texts {
		a.add(span{text: text}, 1, records.TextCell)
	}
	return a
}

// cutValue splits a list before the comma that follows its first value.
func cutValue(list string) (value string, quoted bool, rest string, err error) {
	rest, quoted = strings.CutPrefix(strings.TrimSpace(list), `"`)
	if !quoted {
		value, _, _ = strings.Cut(list, ",")
		rest = list[len(value):]
		value = strings.TrimSpace(value)
		if value == "" {
			err = errors.New(`has an empty value; write "" for an empty text`)
		}
		return value, false, rest, err
	}
	for {
		part, after, closed := strings.Cut(rest, `"`)
		value += part
		if !closed {
			return "", true, "", errors.New("has a quotation mark that is never closed")
		}
		// A doubled quotation mark is a part of the text.
		var isDoubled bool
		rest, isDoubled = strings.CutPrefix(after, `"`)
		if !isDoubled {
			break
		}
		value += `"`
	}
	rest = strings.TrimSpace(rest)
	if rest != "" && rest[0] != ',' {
		err = errors.New("has text after a closing quotation mark; put the whole value in marks, and double those inside it")
	}
	return value, true, rest, err
}

// isRange reports whether a value is meant as a range. Paths such as ../data are not.
func isRange(value string) bool {
	before, _, hasDots := strings.Cut(value, "..")
	looksLikePath := strings.Contains(value, "/") || value == ".."
	return hasDots && (decimal().MatchString(before) || !looksLikePath)
}

// dashRange matches a range as Slurm and people write it, such as 1-10, 0-20:5, 1-100%4 or 0.1-0.5.
var dashRange = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\d+(?:\.\d+)?) ?[-–] ?(\d+(?:\.\d+)?)(?::([1-9]\d*))?(?:%\d+)?$`)
})

// refuseDashRange returns an error for a value that looks like a range with a dash. It accepts
// months such as 2024-01 and 01-2024, and versions such as 5.4-10.
func (a *Axis) refuseDashRange(value string) error {
	m := dashRange().FindStringSubmatch(value)
	if m == nil {
		return nil
	}
	firstText, lastText, step := m[1], m[2], m[3]
	first, _ := strconv.ParseFloat(firstText, 64) // the pattern has only numbers
	last, _ := strconv.ParseFloat(lastText, 64)
	firstHasPoint, lastHasPoint := strings.Contains(firstText, "."), strings.Contains(lastText, ".")
	isMonthAndYear := len(firstText) == len("01") && firstText[0] == '0' && len(lastText) == len("2024")
	isVersion := firstHasPoint && !lastHasPoint && first >= 1
	if first >= last || isMonthAndYear || isVersion { // a month such as 2024-01 has first > last
		return nil
	}
	if step == "" && (firstHasPoint || lastHasPoint) {
		step = "STEP" // a range of fractions needs one
	}
	meant := strings.TrimSuffix(firstText+".."+lastText+".."+step, "..")
	return fmt.Errorf(`has %s, which is no range: write %s for the range, or put each such text in double quotes, as in '%s="%[1]s",…'`, value, meant, a.Name)
}

// kindOf returns the kind of a value that is not in quotes. A number with leading zeros is text.
func kindOf(value string) records.CellKind {
	switch {
	case value == "true", value == "false":
		return records.BoolCell
	case strings.ContainsAny(value[:1], "-0123456789") && json.Valid([]byte(value)):
		return records.NumberCell
	}
	return records.TextCell
}

// add appends a span of n values. An axis with values of different kinds has the kind text.
func (a *Axis) add(s span, n int64, kind records.CellKind) {
	if len(a.spans) > 0 && kind != a.kind {
		kind = records.TextCell
	}
	s.end = a.Len() + n
	a.spans = append(a.spans, s)
	a.kind = kind
}

// numeral is a number of a range as the user wrote it: -01.50 is "-", "01" and "50".
type numeral struct{ sign, whole, fraction string }

// scaled returns the number multiplied by 10^places. places must cover the digits of the fraction.
func (n numeral) scaled(places int) *big.Int {
	zeros := strings.Repeat("0", places-len(n.fraction))
	x, _ := new(big.Int).SetString(n.sign+n.whole+n.fraction+zeros, 10)
	return x
}

func (n numeral) hasLeadingZero() bool { return len(n.whole) > 1 && n.whole[0] == '0' }

// addRange appends FIRST..LAST or FIRST..LAST..STEP. It calculates with scaled integers, so that a
// step such as 0.1 causes no rounding errors.
func (a *Axis) addRange(text string) error {
	parts := strings.Split(text, "..")
	var numbers []numeral
	for _, part := range parts {
		m := decimal().FindStringSubmatch(part)
		if m == nil || len(parts) > 3 {
			return fmt.Errorf(`has %s, which is not a range such as 1..100 or 0..1..0.25; put it in double quotes if it is text`, text)
		}
		numbers = append(numbers, numeral{sign: m[1], whole: m[2], fraction: m[3]})
	}
	first, last, step := numbers[0], numbers[1], numeral{whole: "1"}
	if len(numbers) == 3 {
		step = numbers[2]
	} else if first.fraction != "" || last.fraction != "" {
		return fmt.Errorf("has the range %s, which needs a step: write %[1]s..STEP", text)
	}
	// Count the steps. The scale maxDigits makes each of the numbers an integer.
	distance := new(big.Int).Sub(last.scaled(maxDigits), first.scaled(maxDigits))
	stride := step.scaled(maxDigits)
	if stride.Sign() == 0 || (stride.Sign() < 0 && distance.Sign() > 0) {
		return fmt.Errorf("has the range %s, whose step never reaches its end; the form is FIRST..LAST..STEP", text)
	}
	steps := new(big.Int).Quo(distance, stride)
	steps.Abs(steps)
	if steps.Cmp(big.NewInt(MaxInputs-a.Len())) >= 0 {
		return fmt.Errorf("has more than %d values, the limit of a grid", MaxInputs)
	}
	if steps.Sign() == 0 && distance.Sign() != 0 {
		// The user probably wrote FIRST..STEP..LAST, so the advice swaps the last two numbers.
		return fmt.Errorf("has the range %s, whose first step passes its end; the form is FIRST..LAST..STEP, so write %s..%s..%s, or %[2]s for that one value",
			text, parts[0], parts[len(parts)-1], parts[1])
	}

	s := span{places: max(len(first.fraction), len(step.fraction))}
	s.first, s.step = first.scaled(s.places), step.scaled(s.places)
	s.step.Abs(s.step) // the ends decide the direction, so 9..1..2 descends
	if distance.Sign() < 0 {
		s.step.Neg(s.step)
	}
	kind := records.NumberCell
	if first.hasLeadingZero() || last.hasLeadingZero() { // 01..12 gives texts of equal width
		s.width = max(len(first.whole), len(last.whole))
		kind = records.TextCell
	}
	a.add(s, steps.Int64()+1, kind)
	return nil
}

// Len returns the number of values.
func (a *Axis) Len() int64 {
	if len(a.spans) == 0 {
		return 0
	}
	return a.spans[len(a.spans)-1].end
}

// Value returns the text of the value at a position.
func (a *Axis) Value(position int64) string {
	i := sort.Search(len(a.spans), func(i int) bool { return a.spans[i].end > position })
	s := &a.spans[i]
	if s.first == nil {
		return s.text
	}
	if i > 0 {
		position -= a.spans[i-1].end
	}
	number := big.NewInt(position)
	number.Mul(number, s.step).Add(number, s.first)
	sign := ""
	if number.Sign() < 0 {
		sign = "-"
	}
	digits := number.Abs(number).String()
	minDigits := max(s.width, 1) + s.places
	digits = strings.Repeat("0", max(minDigits-len(digits), 0)) + digits
	if s.places == 0 {
		return sign + digits
	}
	point := len(digits) - s.places
	return sign + digits[:point] + "." + digits[point:]
}

// samples yields the positions of the values that show whether all values fit a type: each text,
// and the first two numbers and the last one of each range.
func (a *Axis) samples(yield func(int64) bool) {
	first := int64(0)
	for _, s := range a.spans {
		if !yield(first) {
			return
		}
		if count := s.end - first; count > 1 && (!yield(first+1) || !yield(s.end-1)) {
			return
		}
		first = s.end
	}
}
