package datafile

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/codecs"
	"farm/internal/tables/records"
)

// Settings describe data files in the words of the user. docs/tables.md explains them. With the
// zero value, a Reader detects everything.
type Settings struct {
	Format       string
	Sheet        string
	Encoding     string
	Separator    string // one character, or "tab"
	Decimal      string // "." or ","
	Dates        string // "day-first" or "month-first"
	DurationUnit string // such as "s"
	Header       string // the number of a line, or "none"
	Missing      []string
	Zero         []string // names of fields
	Rows         []string // such as "totals=skip"
	NoQuotes     bool
	KeepSpaces   bool
	Preview      bool
	Strict       bool
}

// Configure checks the settings and applies them. Its errors begin with the name of the command or
// magic.
func (o *Reader) Configure(verb string, settings Settings) error {
	o.Format, o.Encoding, o.NoQuotes = records.Format(settings.Format), settings.Encoding, settings.NoQuotes
	o.Sheet, o.KeepSpaces, o.Sources = settings.Sheet, settings.KeepSpaces, dataSources
	o.Codecs = codecs.All{}
	o.Missing, o.Preview, o.Strict = settings.Missing, settings.Preview, settings.Strict
	if o.Format != records.Auto && !strings.Contains(" "+strings.Join(records.Formats(), " ")+" ", " "+string(o.Format)+" ") {
		return usage.Errorf("%s: --format %q is not one of %s", verb, o.Format, strings.Join(records.Formats(), ", "))
	}
	if err := codecs.CheckEncoding(o.Encoding); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	if s := settings.Separator; s != "" {
		if s == "tab" || s == `\t` {
			s = "\t"
		}
		r, n := utf8.DecodeRuneInString(s)
		if n != len(s) || strings.ContainsRune("\"\r\n\x00\uFFFD", r) {
			return usage.Errorf("%s: --separator %q is neither a single character nor tab", verb, s)
		}
		o.Separator = r
	}
	switch s := settings.Decimal; s {
	case "":
	case ".", ",":
		o.Decimal = rune(s[0])
	default:
		return usage.Errorf("%s: --decimal %q is neither . nor ,", verb, s)
	}
	var err error
	if o.Dates, err = records.ParseDateOrder(settings.Dates); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	o.Zero = settings.Zero
	if o.Rows, err = records.ParseRowRules(settings.Rows); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	if o.DurationUnit, err = records.ParseDurationUnit(settings.DurationUnit); err != nil {
		return usage.Errorf("%s: %v", verb, err)
	}
	switch s := settings.Header; s {
	case "":
	case "none":
		o.Header = records.NoHeader
	default:
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return usage.Errorf("%s: --header %q is neither the number of a line nor none", verb, s)
		}
		o.Header = n
	}
	return nil
}
